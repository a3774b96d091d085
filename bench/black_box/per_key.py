"""lockd with the default promises. Tokens that increase across all keys would give most lost writes away at once."""

from lockd_client import Lockd


class PerKey(Lockd):
    promises = {"tokens": "per-key"}  # noqa: RUF012
