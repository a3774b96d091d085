"""Bytes that the tests of the decoders and of the proxy send."""

SECRET = b"hunter"


def resp(*words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)
