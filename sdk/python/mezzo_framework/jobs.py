"""A client for Mezzo's job API. Jobs and answers are dictionaries, as in docs/reference/jobs-openapi.json."""

from __future__ import annotations

import base64
import contextlib
import http.client
import json
import os
import ssl
import time
import uuid
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote, urlsplit

from .login import Login

Job = dict[str, Any]

_CA_ADVICE = (
    "check MEZZO_CA_FILE. If the cluster's CA was replaced, ask an administrator for the new fingerprint, "
    "and run 'mezzo login ADDRESS --fingerprint FINGERPRINT'"
)
_CONNECT_SECONDS, _ANSWER_SECONDS, _PAUSE_SECONDS = 3, 20, 0.25
_TEMPORARY = (429, 502, 503, 504)
_BROKEN = (OSError, http.client.HTTPException)


class Error(Exception):
    """A call has failed, and the text says why. status is that of the refusal, or 0 if no scheduler answers."""

    def __init__(self, text: str, status: int = 0):
        super().__init__(text)
        self.status = status


class Client:
    """Calls a cluster's job schedulers. Threads can share it.

    By default, the login and the team come from the same variables and saved logins as for the mezzo command. A call
    tries all schedulers, and keeps trying through a failover for `patience` seconds. Then it raises Error.
    """

    def __init__(self, login: Login | None = None, *, team: str = "", patience: float = 30):
        self.login = login or Login.from_environment()
        self.team = team or os.environ.get("MEZZO_TEAM", "")
        self.patience = patience
        self._urls = self.login.first_schedulers()
        self.login.headers()  # report a missing file now

    def run(self, *jobs: Job) -> dict[str, int]:
        """Create or update jobs, all or none, and return their versions by name. It doesn't wait for them to start."""
        return dict(self.call("POST", "/v1/jobs", {"jobs": jobs})["versions"])

    def stop(self, *names: str, purge: bool = False) -> None:
        """Stop jobs, all or none. With purge, they are then forgotten. It doesn't wait for their instances to end."""
        self.call("POST", "/v1/jobs", {"stop": names, "purge": purge})

    def status(self, name: str) -> Job:
        """Return how a job is doing, with its instances. The Error has the status 404 if there is no such job."""
        return dict(self.call("GET", "/v1/jobs/" + quote(name)))

    def jobs(self) -> list[Job]:
        """Return how the team's jobs are doing, without their instances."""
        return list(self.call("GET", "/v1/jobs"))

    def dispatch(self, name: str, parameters: Mapping[str, str] | None = None, *, id: str = "") -> str:
        """Start a copy of a job that has parameters, and return the copy's name. An ID that exists starts nothing."""
        body = {"id": id or uuid.uuid4().hex[:10], "parameters": dict(parameters or {})}
        return str(self.call("POST", "/v1/dispatch/" + quote(name), body)["job"])

    def call(self, method: str, path: str, body: object = None) -> Any:
        """Call any route, and return its decoded answer. After a failover, the next leader may get it again."""
        try:
            return self._call_any(method, path, body)
        except Error as e:
            if e.status != 401:
                raise
            if self.login.renew():
                return self._call_any(method, path, body)
            advice = "run 'mezzo login', or check MEZZO_PRINCIPAL and MEZZO_SECRET_FILE, or MEZZO_TOKEN_FILE"
            raise Error(f"sign in: {e}; {advice}", e.status) from None

    def _call_any(self, method: str, path: str, body: object) -> Any:
        deadline = time.monotonic() + self.patience
        problems: dict[str, Exception] = {}
        while True:
            for url in (urls := self._urls):
                try:
                    answer = self._send(url, method, path, body)
                    self._urls = [url, *(u for u in urls if u != url)]
                    return answer
                except ssl.SSLCertVerificationError as e:
                    if self.login.follow_ca():
                        return self._call_any(method, path, body)
                    raise Error(f"verify the job scheduler at {url}: {e.verify_message}; {_CA_ADVICE}") from e
                except (Error, *_BROKEN) as e:
                    if isinstance(e, Error) and e.status not in _TEMPORARY:
                        raise
                    problems[url] = e
            self._urls = self.login.current_schedulers() or list(dict.fromkeys(self._listed() + urls))
            if time.monotonic() >= deadline and set(self._urls) <= set(problems):
                causes = "; ".join(f"{url}: {e}" for url, e in problems.items())
                advice = "" if self.login.headers() else "; if the cluster is elsewhere, run 'mezzo login'"
                raise Error(f"no job scheduler answers: {causes}{advice}")
            time.sleep(_PAUSE_SECONDS)

    def _listed(self) -> list[str]:
        """Ask the masters where the schedulers are, unless the user has named some."""
        for master in [] if self.login.schedulers else self.login.masters:
            with contextlib.suppress(Error, *_BROKEN):  # the schedulers' errors say more
                document = self._send(master, "GET", "/documents/mezzo/schedulers")
                listed = json.loads(base64.b64decode(document["data"])) if document["data"] else {}
                return [f"{urlsplit(master).scheme}://{s['api']}" for s in listed.get("schedulers") or []]
        return []

    def _send(self, url: str, method: str, path: str, body: object = None) -> Any:
        headers = {"Content-Type": "application/json", "Mezzo-Team": self.team, **self.login.headers()}
        c = http.client.HTTPConnection(urlsplit(url).netloc, timeout=_CONNECT_SECONDS)
        if url.startswith("https://"):
            c = http.client.HTTPSConnection(urlsplit(url).netloc, timeout=_CONNECT_SECONDS, context=self.login.tls)
        with contextlib.closing(c):
            c.connect()
            if isinstance(c.sock, ssl.SSLSocket):
                self.login.note_chain(c.sock)
            c.sock.settimeout(_ANSWER_SECONDS)
            c.request(method, path, None if body is None else json.dumps(body).encode(), headers)
            with c.getresponse() as response:
                text = response.read().decode(errors="replace")
        if response.status // 100 != 2:
            raise Error(text.strip() or response.reason, response.status)
        try:
            return json.loads(text)
        except ValueError:
            raise Error(f"{url} isn't a job scheduler: it answers {text[:80]!r}", response.status) from None
