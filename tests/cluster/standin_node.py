"""The program of a `Standin` node. Tests start hundreds, so it imports little, and no asyncio.

What a node says about terms and leaders is read from `leader.json` in the run's folder, so that tests decide it.
Its lines: "ping" -> "pong", "status" -> JSON, "relay PEER" -> what PEER says to "ping"
over the link to it; "befriend HOST PORT" has it open a connection there, and keep it.
"""

import json
import os
import socket
import sys
import threading
import time


def _address(text):
    host, _, port = text.rpartition(":")
    return host, int(port)


def _ping(address):
    try:
        with socket.create_connection(address, 0.3) as peer:
            peer.sendall(b"ping\n")
            return peer.makefile().readline().strip() or "ConnectionError"
    except OSError as problem:
        return type(problem).__name__


def _serve(node, listen, data, peers):
    incarnation = time.time_ns()
    friends = []

    def status() -> str:
        try:
            with open(os.path.normpath(f"{data}/../../../leader.json")) as file:
                says = json.load(file)
        except FileNotFoundError:
            says = {}
        own = {"term": says.get("term", 0), "leader": says.get("leader"), "counters": says.get("counters", {})}
        own |= says.get("nodes", {}).get(node, {})
        return json.dumps({"id": node, "incarnation": incarnation, "leads": own["leader"] == node} | own)

    def answer(line):
        match line.split():
            case ["ping"]:
                return "pong"
            case ["status"]:
                return status()
            case ["relay", peer]:
                return _ping(_address(peers[peer]))
            case ["befriend", host, number]:
                friends.append(socket.create_connection((host, int(number))))
                return "done"
        return "what?"

    def serve(connection):
        with connection, connection.makefile() as lines:
            for line in lines:
                connection.sendall(f"{answer(line)}\n".encode())

    server = socket.create_server(_address(listen))
    print(f"{node} listens as {os.getpid()}", file=sys.stderr, flush=True)
    while True:
        threading.Thread(target=serve, args=server.accept()[:1], daemon=True).start()


if __name__ == "__main__":
    _serve(*sys.argv[1:4], dict(one.split("=") for one in sys.argv[4:]))
