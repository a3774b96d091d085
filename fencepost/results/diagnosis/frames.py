"""The place of a bug in the lock's source code, as plain data in `test.json`."""

import msgspec


class Frame(msgspec.Struct, frozen=True):
    """A line of the lock's own code."""

    file: str
    line: int
    function: str
    code: str

    @property
    def place(self) -> str:
        return f"{self.file}:{self.line} in {self.function}"


class Source(msgspec.Struct, frozen=True):
    """The line at fault and its callers, innermost first. `did` is what the line was seen to do, such as "sent DEL".

    `through` has the library's lines below it, which other requests pass as well.
    """

    did: str
    frames: tuple[Frame, ...]
    through: tuple[Frame, ...] = ()
    #: False if the result of what it did was not recorded. The line then only groups failures.
    is_proven: bool = True
