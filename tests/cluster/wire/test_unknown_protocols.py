"""A reply of an unknown protocol is never shown as that of another request."""

from cluster.wire.fallback_decoder import UNLABELLED, Opaque


def test_a_request_after_one_without_a_reply_gets_the_reply():
    decoder, first = Opaque(), b"set k 0 3 2 noreply\r\nme\r\n"
    unanswered, touch = decoder.requests(first + b"touch lock 3\r\n")
    (reply,) = decoder.replies(b"NOT_FOUND\r\n")
    assert (unanswered.label, unanswered.channel) == ("set", None)
    assert (touch.label, touch.offset, touch.channel, reply.label) == ("touch", len(first), reply.channel, "NOT_FOUND")


def test_the_reply_to_several_commands_has_no_label():
    decoder = Opaque()
    replies = []
    for chunk in (b"SET k me\nRENEW other\n", b"RENEW k\n"):
        assert len(list(decoder.requests(chunk))) == 1
        replies += decoder.replies(b"NO\n")
    assert [reply.label for reply in replies] == [UNLABELLED, "NO"]
