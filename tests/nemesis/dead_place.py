"""A place for the tests of unexpected exits."""

from cluster.places.base import ProcessState


class Dead:
    """A place whose only node never stays up."""

    nodes = ("n1",)
    starts = 0

    async def state(self, node):
        return ProcessState.DEAD

    async def account(self, node):
        return "n1 exited with code 0; it logged nothing"

    async def start_node(self, node):
        self.starts += 1
