import random
import struct

import hpack
import pytest

from cluster.wire.decoder_interface import MESSAGE_BYTES_MAX, Message
from cluster.wire.error_replies import substitute
from cluster.wire.http import PREFACE
from cluster.wire.protocol_detection import AutoDecoder
from tests.cluster.wire.messages import SECRET, resp


def postgres(kind, body=b""):
    return kind + struct.pack(">i", len(body) + 4) + body


def mysql(sequence, body):
    return len(body).to_bytes(3, "little") + bytes([sequence]) + body


def zookeeper(layout, *fields):
    return struct.pack(">i", struct.calcsize(layout)) + struct.pack(layout, *fields)


def mongodb(number, answers, opcode, body, flags=0):
    return struct.pack("<iiiiI", 20 + len(body), number, answers, opcode, flags) + body


def bson(**fields):
    body = b"".join(
        b"\x10%s\0%s" % (name.encode(), struct.pack("<i", value))
        if isinstance(value, int)
        else b"\x02%s\0%s%s\0" % (name.encode(), struct.pack("<i", len(value) + 1), value)
        for name, value in fields.items()
    )
    return struct.pack("<i", len(body) + 5) + body + b"\0"


def h2(kind, payload, stream=1):
    payload = hpack.Encoder().encode(payload) if isinstance(payload, dict) else payload
    return len(payload).to_bytes(3) + bytes([kind, 4 * (kind == 1)]) + stream.to_bytes(4) + payload


GRPC = {":path": "/etcdserverpb.KV/Txn", "content-type": "application/grpc", "token": SECRET}
READY = postgres(b"Z", b"I")
#: Who sends, the bytes, and their labels.
CONVERSATIONS = {
    "resp": [
        (">", resp(b"auth", SECRET), ["AUTH"]),
        ("<", b"-WRONGPASS %b\r\n" % SECRET, ["error WRONGPASS"]),
        (">", resp(b"SET", b"k", b"a\r\nb") + resp(b"EVAL", b"return 1"), ["SET", "EVAL e0e1"]),
        ("<", b"$-1\r\n:1\r\n+%b\r\n%%1\r\n+a\r\n*0\r\n" % SECRET, ["nil", "1", "value", "value"]),
        ("<", resp(b"message", b"k", SECRET), ["message"]),
    ],
    "http": [
        (">", b"GET /version HTTP/1.1\r\nHost: h\r\nAuthorization: %b\r\n\r\n" % SECRET, ["GET /version"]),
        ("<", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n", ["200"]),
        (">", b"PUT /v1/kv/%b?acquire=%b HTTP/1.0\r\n\r\n" % (SECRET, SECRET), ["PUT /v1/kv/*?acquire"]),
        ("<", b"HTTP/1.1 409 Conflict\r\nContent-Length: 0\r\n\r\n", ["409"]),
    ],
    "grpc": [
        ("<", h2(4, b"", 0), []),
        (">", PREFACE + h2(1, GRPC) + h2(0, SECRET), ["KV/Txn"]),
        ("<", h2(1, {":status": "200"}) + h2(0, SECRET) + h2(1, {"grpc-status": "5"}), ["message", "error 5"]),
    ],
    "postgresql": [
        (">", postgres(b"", struct.pack(">i", 80877103)), ["negotiate"]),
        ("<", b"N", ["no"]),
        (">", postgres(b"", b"\0\3\0\0user\0me\0\0") + postgres(b"p", SECRET), ["login"]),
        ("<", postgres(b"R", bytes(4)) + READY, ["ok"]),
        (">", postgres(b"P", b"s\0select pg_advisory_lock($1)\0") + postgres(b"S"), ["prepare"]),
        (">", postgres(b"B", b"\0s\0" + SECRET) + postgres(b"S"), ["SELECT pg_advisory_lock"]),
        ("<", READY + postgres(b"D", b"\0\1\0\0\0\1t") + READY, ["ok", "true"]),
        (">", postgres(b"Q", b"ALTER ROLE me PASSWORD '%b'\0" % SECRET), ["ALTER"]),
        ("<", postgres(b"C", b"UPDATE 0\0") + READY + postgres(b"C", b"UPDATE 10\0") + READY, ["no change", "ok"]),
        ("<", postgres(b"C", b"DELETE 1\0") + postgres(b"C", b"INSERT 0 0\0") + READY, ["ok"]),
    ],
    "mysql": [
        ("<", mysql(0, b"\x0a5.5.5\0"), []),
        (">", mysql(1, SECRET), ["login"]),
        ("<", mysql(2, bytes(7)), ["ok"]),
        (">", mysql(0, b"\3SELECT GET_LOCK('%b', 0)" % SECRET), ["SELECT get_lock"]),
        ("<", mysql(1, b"\1") + mysql(2, SECRET), ["rows"]),
        (">", mysql(0, b"\3UPDATE locks SET owner = NULL"), ["UPDATE"]),
        ("<", mysql(1, bytes(7)), ["no change"]),
        (">", mysql(0, b"\3DELETE FROM locks"), ["DELETE"]),
        ("<", mysql(1, b"\0\1" + bytes(5)), ["ok"]),
        (">", mysql(0, b"\3COMMIT"), ["COMMIT"]),
        ("<", mysql(1, bytes(7)), ["ok"]),
    ],
    "zookeeper": [
        (">", zookeeper(">iqiqi16s?", 0, 0, 4000, 0, 16, SECRET, False), ["connect"]),
        ("<", zookeeper(">iiqi16s", 0, 4000, 1, 16, SECRET), ["ok"]),
        (">", zookeeper(">ii6s", -4, 100, SECRET) + zookeeper(">ii", 1, 2), ["auth", "delete"]),
        ("<", zookeeper(">iqi", -1, 0, 0) + zookeeper(">iqi", 1, 9, -101), ["watch event", "NoNode"]),
    ],
    "zookeeper with a short password": [
        (">", zookeeper(">iqiqi1s?", 0, 0, 4000, 0, 1, b"\0", False), ["connect"]),
        (">", zookeeper(">ii", 1, 12), ["getChildren"]),
    ],
    "mongodb": [
        (">", mongodb(7, 0, 2004, b"admin.$cmd\0" + bytes(8) + bson(ismaster=1)), ["hello"]),
        ("<", mongodb(1, 7, 1, bytes(16) + bson(ok=1)), ["ok"]),
        (">", mongodb(8, 0, 2013, b"\0" + bson(findAndModify=SECRET)), ["findAndModify"]),
        ("<", mongodb(2, 8, 2013, b"\0" + bson(ok=0, errmsg=SECRET, code=11000)), ["error 11000"]),
        (">", mongodb(9, 0, 2013, b"\1\x0c\0\0\0updates\0\0" + bson(update=SECRET)), ["update"]),
        ("<", mongodb(3, 9, 2013, b"\0" + bson(ok=1, code=5)), ["ok"]),
        ("<", mongodb(4, 9, 2013, b"\0" + bson(n=0, ok=1)), ["no change"]),
        ("<", mongodb(5, 9, 2013, b"\0" + bson(n=1, ok=1)), ["ok"]),
    ],
}


def labels(decoder, side, chunks):
    return [one.label for chunk in chunks for one in decoder.feed(chunk, from_client=side == ">")]


@pytest.mark.parametrize("size", [1, 7, 1000])
@pytest.mark.parametrize("protocol", CONVERSATIONS)
def test_labels_do_not_depend_on_how_the_stream_is_split(protocol, size):
    decoder = AutoDecoder()
    for position, (side, data, expected) in enumerate(CONVERSATIONS[protocol]):
        chunks = [data[start : start + size] for start in range(0, len(data), size)] if position else [data]
        assert labels(decoder, side, chunks) == expected


@pytest.mark.parametrize("protocol", CONVERSATIONS)
def test_damaged_bytes_neither_raise_nor_leak(protocol):
    draws = random.Random(protocol)
    for _ in range(200):
        decoder = AutoDecoder()
        for side, data, _ in CONVERSATIONS[protocol]:
            damaged = bytes(draws.randrange(256) if draws.random() < 0.02 else byte for byte in data)
            assert SECRET.decode() not in "".join(labels(decoder, side, [damaged])).lower()


def test_an_unknown_protocol_keeps_only_known_verbs():
    assert labels(AutoDecoder(), ">", [SECRET + b"\n", b"LOCK k\n", b"\x16\3\1"]) == ["data", "LOCK", "data"]


def test_a_huge_message_is_not_buffered():
    assert labels(AutoDecoder(), ">", [b"*1\r\n$%d\r\n" % (MESSAGE_BYTES_MAX + 1), b"x"]) == ["data", "data"]


@pytest.mark.parametrize(
    ("protocol", "sent", "reply"),
    [
        ("grpc", h2(0, SECRET, 1), "error 14"),
        ("mysql", mysql(0, b"\x03SELECT RELEASE_LOCK('a')"), "error 1317"),
        ("mysql", mysql(0, b"\x03COMMIT"), None),
        ("zookeeper", zookeeper(">ii", 9, 2), "error -102"),
        ("zookeeper", zookeeper(">ii", -2, 11), None),
        ("mongodb", mongodb(9, 0, 2013, b"\0" + bson(insert=b"locks")), "error 11601"),
        ("http", b"DELETE /a HTTP/1.1\r\nHost: h\r\n\r\n", "500"),
        ("http", b"POST /v3/kv/txn HTTP/1.1\r\nHost: h\r\n\r\n", "503"),
    ],
)
def test_a_made_up_error_reply_answers_its_request(protocol, sent, reply):
    decoder = AutoDecoder()
    for sender, data, _ in CONVERSATIONS[protocol][: 2 if protocol == "grpc" else None]:
        decoder.feed(data, from_client=sender == ">")
    (request,) = decoder.feed(sent, from_client=True)
    error = substitute(decoder.detected, request, sent, queued=False)
    answers = error and decoder.feed(error.to_client, from_client=False)
    assert answers == (reply and [Message(reply, channel=request.channel)])
    assert error is None or sent not in error.to_server
