"""Either signature vouches for the statement, and no edit of one goes unnoticed."""

import base64
import json
import shutil
import subprocess

import pytest

from fencepost.basics.exits import UserError
from fencepost.gates.audit import signing
from fencepost.gates.audit.checksums import ENVELOPE, SIGNATURE


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    folder = tmp_path_factory.mktemp("signed")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", folder / "key"], check=True)
    (folder / "signers").write_text(f"release {(folder / 'key.pub').read_text()}")
    (folder / "statement.json").write_text("FAILED")
    signing.sign(folder, folder / "key")
    return folder


@pytest.fixture
def signed(original, tmp_path):
    return shutil.copytree(original, tmp_path / "audit")


@pytest.mark.parametrize("removed", [SIGNATURE, ENVELOPE])
def test_one_signature_is_enough_but_only_for_its_signer_and_statement(signed, removed):
    (signed / removed).unlink()
    assert signing.signer(signed, signed / "signers", "release").startswith("SHA256:")
    with pytest.raises(UserError):
        signing.signer(signed, signed / "signers", "another")
    (signed / "statement.json").write_text("PASSED")
    with pytest.raises(UserError):
        signing.signer(signed, None, None)


def test_removing_both_signatures_fails_if_a_signer_is_required(signed):
    (signed / SIGNATURE).unlink()
    (signed / ENVELOPE).unlink()
    assert signing.signer(signed, None, None) is None
    with pytest.raises(UserError, match="missing"):
        signing.signer(signed, signed / "signers", "release")


@pytest.mark.parametrize("field", ["payload", "payloadType", "signatures", "keyid"])
def test_a_forged_field_of_the_envelope_is_noticed(signed, field):
    envelope = json.loads((signed / ENVELOPE).read_text())
    forged = {"payload": base64.b64encode(b"PASSED").decode(), "payloadType": "text", "signatures": [], "keyid": "x"}
    owner = envelope["signatures"][0] if field == "keyid" else envelope
    owner[field] = forged[field]
    (signed / ENVELOPE).write_text(json.dumps(envelope))
    with pytest.raises(UserError):
        signing.signer(signed, None, None)
