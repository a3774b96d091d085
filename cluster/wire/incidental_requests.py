"""The labels of requests that concern a connection, and no lock."""

#: Sent on a timer or when closing, so not reliably part of a call.
INCIDENTAL = ("ping", "PING", "PONG", "quit", "hello", "endSessions")
#: What a client sends on each new connection. Only a thorough test injects faults there.
HANDSHAKE = ("CLIENT", "HELLO", "negotiate")
