"""A reference to a variable is no leaked password."""

import pytest

from fencepost.runs.provenance import stored_secrets


@pytest.mark.parametrize("form", ["auth: {password: %s}", "auth: {password: %s, user: app}", "[{password: %s}]"])
@pytest.mark.parametrize(("value", "is_leak"), [("$LOCK_PASSWORD", False), ("$x9Kq27mw", True), ("x9Kq27mw", True)])
def test_only_a_literal_password_in_a_flow_mapping_is_reported(form, value, is_leak, tmp_path):
    (tmp_path / "scenario.yaml").write_text(form % value)
    assert bool(stored_secrets.search([tmp_path]).found) is is_leak
