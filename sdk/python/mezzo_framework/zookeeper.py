"""Finds the leading master at a zk:// URL. It speaks the little of ZooKeeper's protocol that this needs."""

import contextlib
import json
import re
import socket
import struct
from typing import BinaryIO
from urllib.parse import urlsplit

_SECONDS = 3
_MAX_PACKET = 4 << 20
_GET_DATA, _GET_CHILDREN, _AUTH, _CLOSE = 4, 8, 100, -11
_NO_NODE, _NO_AUTH = -101, -102


class ZooKeeper:
    """A parsed zk://[USER:PASSWORD@]HOST:PORT,HOST:PORT/PATH. Neither errors nor str() show the credentials."""

    def __init__(self, url: str):
        invalid = ValueError("invalid ZooKeeper URL: want zk://[USER:PASSWORD@]HOST:PORT,HOST:PORT/PATH")
        if not (parts := re.fullmatch(r"zk://(?:([^/]*)@)?([^/@]+)/+([^/@][^@]*?)/*", url.strip())):
            raise invalid
        self._credentials, self._list, self._path = parts[1], parts[2], "/" + parts[3]
        try:
            self._servers = [(s.hostname, s.port or 2181) for s in (urlsplit("//" + s) for s in parts[2].split(","))]
        except ValueError:
            raise invalid from None
        if not all(host for host, _ in self._servers):
            raise invalid

    def __str__(self) -> str:
        return f"zk://{self._list}{self._path}"

    def leader(self) -> list[str]:
        """Return the leader's HOST:PORT, by name and by IP address. Raise ConnectionError if none is known."""
        for server in self._servers:
            try:
                with socket.create_connection(server, _SECONDS) as sock:
                    stream = sock.makefile("rb")
                    with stream:
                        found = self._ask(sock, stream)
            except (OSError, ValueError, LookupError, TypeError, struct.error) as e:
                problem = f"ask ZooKeeper for the leader: {e}"
                continue
            if found:
                return found
            problem = "no leader is announced there; the masters need the plugin hook-zookeeper with the same path"
        raise ConnectionError(problem)

    def _ask(self, sock: socket.socket, stream: BinaryIO) -> list[str]:
        def exchange(packet: bytes) -> bytes:
            sock.sendall(_counted(packet))
            header = stream.read(4)
            if len(header) < 4 or (size := int.from_bytes(header, "big")) > _MAX_PACKET:
                raise ConnectionError("it has hung up, or isn't ZooKeeper")
            return stream.read(size)

        def call(operation: int, body: bytes) -> bytes:
            answer = exchange(struct.pack(">ii", -4 if operation == _AUTH else 1, operation) + body)
            if (code := struct.unpack_from(">iqi", answer)[2]) not in (0, _NO_NODE):
                raise ConnectionError("these credentials may not read it" if code == _NO_AUTH else f"error {code}")
            return answer[16:]

        exchange(struct.pack(">iqiq", 0, 0, _SECONDS * 1000, 0) + _counted(bytes(16)))  # a new session
        if self._credentials:
            call(_AUTH, bytes(4) + _counted(b"digest") + _counted(self._credentials.encode()))
        names, rest = [], call(_GET_CHILDREN, _counted(self._path.encode()) + b"\0")[4:]
        while rest:
            name, rest = _cut(rest)
            names.append(name.decode())
        data = b""
        for node in sorted(n for n in names if n.startswith("json.info_")):
            if data := _cut(call(_GET_DATA, _counted(f"{self._path}/{node}".encode()) + b"\0"))[0]:
                break
        with contextlib.suppress(OSError):
            call(_CLOSE, b"")
        address = json.loads(data)["address"] if data else {}
        hosts = dict.fromkeys(h for h in (address.get("hostname"), address.get("ip")) if h and h != "0.0.0.0")
        return [f"[{h}]:{address['port']}" if ":" in h else f"{h}:{address['port']}" for h in hosts]


def _counted(data: bytes) -> bytes:
    return struct.pack(">i", len(data)) + data


def _cut(data: bytes) -> tuple[bytes, bytes]:
    end = 4 + int.from_bytes(data[:4], "big")
    return data[4:end], data[end:]
