"""Chooses a connection's decoder from its first bytes."""

from __future__ import annotations

import re
from collections.abc import Callable

from cluster.wire.decoder_interface import Decoder, Message
from cluster.wire.fallback_decoder import Opaque
from cluster.wire.http import Http1, Http2
from cluster.wire.mongodb import MongoDB
from cluster.wire.resp import Resp
from cluster.wire.sql import MySQL, PostgreSQL
from cluster.wire.zookeeper import ZooKeeper

_CLIENT_FIRST: dict[bytes, Callable[[], Decoder]] = {
    rb"\*\d": Resp,
    rb"PRI \* HTTP/2": Http2,
    rb"(GET|PUT|POST|DELETE|PATCH|HEAD|OPTIONS) /\S* HTTP/1": Http1,
    rb"\x00\x00..(\x00\x03\x00|\x04\xd2\x16)": PostgreSQL,
    rb"\x00\x00\x00[\x1c-\x2d](\x00{4}|\Z)": ZooKeeper,  # with a password of up to 16 bytes
    rb"...\x00.{4}\x00{4}[\xd4\xdd]\x07\x00\x00": MongoDB,
}
_SERVER_FIRST: dict[bytes, Callable[[], Decoder]] = {
    rb".\x00\x00\x00\x0a\d": MySQL,
    rb"\x00\x00.\x04\x00{5}": Http2,
}


class AutoDecoder:
    """Decodes one connection of any protocol, and never raises."""

    def __init__(self) -> None:
        self._decoder: Decoder | None = None

    @property
    def detected(self) -> Decoder | None:
        return self._decoder

    def feed(self, chunk: bytes, *, from_client: bool) -> list[Message]:
        if self._decoder is None:
            known = (_CLIENT_FIRST if from_client else _SERVER_FIRST).items()
            self._decoder = next((make() for start, make in known if re.match(start, chunk, re.DOTALL)), Opaque())
        try:
            return list(self._decoder.requests(chunk) if from_client else self._decoder.replies(chunk))
        except Exception:
            # Labels are a convenience. Whatever a parser makes of foreign bytes, the connection has to go on.
            self._decoder = Opaque()
            return self.feed(chunk, from_client=from_client)
