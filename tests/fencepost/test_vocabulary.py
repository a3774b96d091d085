"""How stored messages are shown to users."""

import pytest

from fencepost.basics.vocabulary import plain


@pytest.mark.parametrize(("end_s", "shown"), [("18.796", "an acquire failed"), ("21.260", "at least 2.5 s")])
def test_a_single_refusal_is_not_shown_as_an_outage_of_no_length(end_s, shown):
    assert plain(f"no client held it, but no acquire succeeded from 18.670 s to {end_s} s").endswith(shown)


@pytest.mark.parametrize("stored", ["no client held it, but no acquire succeeded", "although no client held the lock"])
def test_a_stuck_lock_may_still_have_its_holder_on_the_server(stored):
    assert "held" not in plain(stored)
