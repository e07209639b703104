"""Finds the leading master, and holds one subscription with it."""

import base64
import contextlib
import http.client
import json
import os
import selectors
import socket
import ssl
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import urljoin, urlsplit

from .message import Message
from .zookeeper import ZooKeeper

_PATH = "/api/v1/scheduler"
_CONNECT_SECONDS, _ANSWER_SECONDS = 3, 30
_MISSED_HEARTBEATS = 5
_MAX_RECORD = 64 << 20

BROKEN = (OSError, http.client.HTTPException)


class StatusError(Exception):
    """The master has answered with an unexpected HTTP status."""

    def __init__(self, response: http.client.HTTPResponse):
        self.status = response.status
        self.text = response.read(64 << 10).decode(errors="replace").strip() or response.reason
        self.temporary = self.status in (307, 429, 502, 503, 504)
        advice = "; check MEZZO_PRINCIPAL and MEZZO_SECRET_FILE, or MEZZO_TOKEN_FILE" if self.status == 401 else ""
        super().__init__(f"{self.text} (status {self.status}){advice}")


class Masters:
    """The addresses of a cluster's masters, each HOST:PORT or a URL, and the credentials for them.

    They can also be one zk:// URL, or file://PATH of a file with either. Addresses without a scheme use HTTPS if tls is
    set, or if another one begins with https://. token_file is read for each request, so that it can be renewed.
    """

    def __init__(
        self,
        *addresses: str,
        principal: str = "",
        secret: str = "",
        token_file: str = "",
        tls: ssl.SSLContext | None = None,
    ):
        if (text := ",".join(addresses)).startswith("file://"):  # a list that was split at commas may be one URL
            text = Path(text.removeprefix("file://")).read_text().strip()
        self._zookeeper = ZooKeeper(text) if "zk://" in text else None
        addresses = () if self._zookeeper else tuple(text.split(","))
        self._scheme = "https" if tls or any(a.lower().startswith("https://") for a in addresses) else "http"
        self._urls = [a if "://" in a else f"{self._scheme}://{a}" for a in addresses]
        for url in map(urlsplit, self._urls):
            if url.scheme not in ("http", "https") or not url.hostname or url.port == 0 or url.path.strip("/"):
                raise ValueError(f"master's address {url.geturl()!r}: want HOST:PORT or http://HOST:PORT")
        self._basic = principal and base64.b64encode(f"{principal}:{secret}".encode()).decode()
        self._token_file, self._tls = token_file, tls
        self._headers()  # report a missing file now

    @classmethod
    def from_environment(cls) -> "Masters":
        """Read the variables of the mezzo command: MEZZO_MASTER, MEZZO_CA_FILE, MEZZO_PRINCIPAL and so on."""
        env = {name.removeprefix("MEZZO_"): v for name, v in os.environ.items() if name.startswith("MEZZO_") and v}
        tls = None
        if "CA_FILE" in env or "CERT_FILE" in env:
            tls = ssl.create_default_context(cafile=env.get("CA_FILE"))
            if "CERT_FILE" in env:
                tls.load_cert_chain(env["CERT_FILE"], env.get("KEY_FILE"))
        return cls(
            *env.get("MASTER", "127.0.0.1:5050").split(","),
            principal=env.get("PRINCIPAL", ""),
            secret=Path(env["SECRET_FILE"]).read_text().rstrip("\r\n") if "SECRET_FILE" in env else "",
            token_file=env.get("TOKEN_FILE", ""),
            tls=tls,
        )

    def _headers(self) -> dict[str, str]:
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        if self._token_file:
            headers["Authorization"] = "Bearer " + Path(self._token_file).read_text().strip()
        elif self._basic:
            headers["Authorization"] = "Basic " + self._basic
        return headers

    def _connect(self, url: str) -> http.client.HTTPConnection:
        c = http.client.HTTPConnection(urlsplit(url).netloc, timeout=_CONNECT_SECONDS)
        if urlsplit(url).scheme == "https":
            c = http.client.HTTPSConnection(urlsplit(url).netloc, timeout=_CONNECT_SECONDS, context=self._tls)
        c.connect()
        c.sock.settimeout(_ANSWER_SECONDS)
        return c

    def subscribe(self, call: Message) -> "Subscription":
        """Send SUBSCRIBE to one master after the other, and follow redirects. Raise ConnectionError if none leads."""
        problems: dict[str, Exception] = {}
        waiting = list(self._urls)
        if self._zookeeper:  # the masters that were reached before remain, in case it's down
            try:
                waiting[:0] = [f"{self._scheme}://{a}" for a in self._zookeeper.leader()]
            except ConnectionError as e:
                problems[str(self._zookeeper)] = e
        while waiting:
            if (url := waiting.pop(0)) in problems:
                continue
            try:
                with contextlib.ExitStack() as cleanup:
                    c = cleanup.enter_context(contextlib.closing(self._connect(url)))
                    sock = c.sock
                    c.request("POST", _PATH, json.dumps(call).encode(), self._headers())
                    response = cleanup.enter_context(c.getresponse())
                    if response.status == 200:
                        announced = [urljoin(url, "//" + h) for h in response.headers.get_all("Mezzo-Masters", [])]
                        # The leader goes last: the next subscription is probably due to its failure.
                        self._urls = [u for u in dict.fromkeys(self._urls + announced) if u != url] + [url]
                        return Subscription(self, url, sock, response, cleanup.pop_all())
                    problems[url] = error = StatusError(response)
                    if not error.temporary:
                        raise error
                    if response.status == 307:  # keep the scheme, so that credentials never lose HTTPS
                        waiting.insert(0, urljoin(url, "//" + urlsplit(response.getheader("Location", "")).netloc))
            except BROKEN as e:
                problems[url] = e
        for problem in problems.values():
            if isinstance(problem, ssl.SSLCertVerificationError):
                raise problem
        raise ConnectionError("no leading master: " + "; ".join(f"{url}: {e}" for url, e in problems.items()))


class Subscription:
    """An event stream, and a connection for calls. One thread may read while another calls."""

    def __init__(
        self,
        masters: Masters,
        url: str,
        sock: socket.socket,
        response: http.client.HTTPResponse,
        cleanup: contextlib.ExitStack,
    ):
        self._masters, self._url, self._sock, self._response, self._cleanup = masters, url, sock, response, cleanup
        self._calls: http.client.HTTPConnection | None = None

    def events(self) -> Iterator[Message]:
        """Yield events. Raise one of BROKEN when the stream ends or heartbeats are missing."""
        while (size := self._response.readline(32).strip()).isdigit() and int(size) <= _MAX_RECORD:
            try:
                event = json.loads(self._response.read(int(size)))
            except ValueError:  # it was cut off
                break
            if "subscribed" in event:
                self._sock.settimeout(_MISSED_HEARTBEATS * event["subscribed"].get("heartbeat_interval_seconds", 15))
            yield event
        raise ConnectionError("the event stream ended")

    def call(self, call: Message) -> None:
        """Make a call, once. Raise StatusError or one of BROKEN."""
        if self._calls is None or _is_closed(self._calls):
            self._hang_up()
            self._calls = self._masters._connect(self._url)
        headers = {**self._masters._headers(), "Mesos-Stream-Id": self._response.getheader("Mesos-Stream-Id", "")}
        try:
            self._calls.request("POST", _PATH, json.dumps(call).encode(), headers)
            with self._calls.getresponse() as response:
                if response.status // 100 != 2:
                    raise StatusError(response)
                response.read()
        except BaseException:
            self._hang_up()
            raise

    def _hang_up(self) -> None:
        if self._calls:
            self._calls.close()

    def interrupt(self) -> None:
        """Make events and call fail in other threads."""
        for sock in filter(None, (self._sock, self._calls and self._calls.sock)):
            with contextlib.suppress(OSError):
                socket.socket.shutdown(sock, socket.SHUT_RDWR)  # SSLSocket's own would turn encryption off

    def close(self) -> None:
        """Release the connections, once no thread uses them."""
        self._hang_up()
        self._cleanup.close()


def _is_closed(idle: http.client.HTTPConnection) -> bool:
    if idle.sock is None:
        return True
    with selectors.DefaultSelector() as selector:
        selector.register(idle.sock, selectors.EVENT_READ)
        return bool(selector.select(0))
