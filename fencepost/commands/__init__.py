"""The commands of `fencepost`. Each module is imported only when one of its commands is used."""

from fencepost.commands.app import app

__all__ = ["app"]
