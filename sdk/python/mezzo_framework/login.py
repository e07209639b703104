"""Finds a cluster and the credentials for it, as the mezzo command does."""

from __future__ import annotations

import base64
import contextlib
import json
import os
import ssl
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

_MASTER_PORT, _SCHEDULER_PORT = 5050, 5055


@dataclass
class Login:
    """Where a cluster's job schedulers are, and how to sign in. Addresses are HOST:PORT or URLs.

    Without schedulers, they are at the default port of the masters, or where the masters say. Addresses without a
    scheme use HTTPS if tls is set. token_file is read for each request, so that it can be renewed.
    """

    schedulers: list[str] = field(default_factory=list)
    masters: list[str] = field(default_factory=list)
    principal: str = ""
    secret: str = field(default="", repr=False)
    token_file: str = ""
    tls: ssl.SSLContext | None = None
    sign_on: Path | None = None
    """The file of a saved login that has a token from a single sign-on."""
    scheduler_file: str = ""
    """A file with the URLs of the current schedulers. A head has one, because schedulers come and go while it runs."""
    ca_from: Path | None = None
    """The file of a saved login whose CA tls trusts."""

    def __post_init__(self) -> None:
        secure = self.tls or any(a.lower().startswith("https://") for a in self.schedulers + self.masters)
        scheme = "https" if secure else "http"
        self.masters = [_url(a, scheme, _MASTER_PORT) for a in self.masters]
        self.schedulers = [_url(a, scheme, _SCHEDULER_PORT) for a in self.schedulers]
        if not self.masters and not self.schedulers:
            raise ValueError("a login needs the address of a job scheduler or of a master")

    @classmethod
    def from_environment(cls) -> Login:
        """Read MEZZO_SCHEDULER, MEZZO_TOKEN_FILE and so on. What `mezzo login` has saved fills in the rest."""
        env = {name.removeprefix("MEZZO_"): v for name, v in os.environ.items() if name.startswith("MEZZO_") and v}
        for name in ("TOKEN_FILE", "CA_FILE", "SCHEDULER_FILE"):  # without an image, they are relative to the sandbox
            if env.get(name, "").startswith(".mezzo-head/"):
                env[name] = os.path.join(os.environ.get("MESOS_SANDBOX", ""), env[name])
        path, saved = _find_saved(env)
        tls = None
        if "CA_FILE" in env:
            tls = ssl.create_default_context(cadata=Path(env["CA_FILE"]).read_text())
        elif saved and saved["masters"][0].startswith("https://"):
            tls = ssl.create_default_context(cadata=saved.get("ca"))
        login = cls(
            schedulers=_split(env.get("SCHEDULER", "")) or saved.get("schedulers", []),
            masters=_split(env.get("MASTER", "")) or saved.get("masters", ["127.0.0.1"]),
            principal=env.get("PRINCIPAL", saved.get("principal", "") if "SECRET_FILE" in env else ""),
            secret=Path(env["SECRET_FILE"]).read_text("utf-8-sig").rstrip("\r\n") if "SECRET_FILE" in env else "",
            token_file=env.get("TOKEN_FILE", ""),
            tls=tls,
            scheduler_file=env.get("SCHEDULER_FILE", ""),
        )
        if "CA_FILE" not in env and saved.get("ca"):
            login.ca_from = path
        if path and not {"SECRET_FILE", "TOKEN_FILE"} & set(env) and login.principal in ("", saved.get("principal")):
            login._use_saved(path, saved)
        return login

    def _use_saved(self, path: Path, saved: dict[str, Any]) -> None:
        # If the cluster has its own CA, the handshake tells whether a server belongs to it. Otherwise, only the known
        # hosts do.
        scheme = urlsplit(saved["masters"][0]).scheme
        addresses = saved["masters"] + saved.get("schedulers", [])
        known = {urlsplit(_url(a, scheme, _MASTER_PORT)).hostname for a in addresses}
        for url in map(urlsplit, self.schedulers):
            if url.scheme != scheme or not (saved.get("ca") or url.hostname in known):
                raise ValueError(
                    f"address {url.geturl()} isn't known to belong to the cluster of your login {path.stem!r}, "
                    "so the saved credentials aren't sent there; set MEZZO_PRINCIPAL and MEZZO_SECRET_FILE"
                )
        self.principal, self.secret = saved.get("principal", ""), saved.get("secret", "")
        self.sign_on = path if "sign_on" in saved else None

    def first_schedulers(self) -> list[str]:
        """Return the URLs at which to look for a scheduler first."""
        named = self.current_schedulers() or self.schedulers
        return named or [f"{m.rpartition(':')[0]}:{_SCHEDULER_PORT}" for m in self.masters]

    def current_schedulers(self) -> list[str]:
        """Return the URLs that scheduler_file has now, if any."""
        try:
            return _split(Path(self.scheduler_file).read_text()) if self.scheduler_file else []
        except OSError:
            return []

    def headers(self) -> dict[str, str]:
        """Return the HTTP headers that sign a request in."""
        if self.token_file:
            return {"Authorization": "Bearer " + Path(self.token_file).read_text().strip()}
        if self.sign_on:
            return {"Authorization": "Bearer " + _read_saved(self.sign_on)["sign_on"]["token"]}
        if self.principal:
            return {"Authorization": "Basic " + base64.b64encode(f"{self.principal}:{self.secret}".encode()).decode()}
        return {}

    def renew(self) -> bool:
        """Let the mezzo command renew the token from a single sign-on, and report whether there is a new one."""
        if not self.sign_on:
            return False
        before = self.headers()
        _run_mezzo(self.sign_on)
        return self.headers() != before

    def follow_ca(self) -> bool:
        """Let the mezzo command move a saved login to the cluster's next CA, and report whether tls has another now."""
        if not self.ca_from or not self.tls:
            return False
        _run_mezzo(self.ca_from)
        before, self.tls = self.tls, ssl.create_default_context(cadata=_read_saved(self.ca_from).get("ca"))
        return self.tls.get_ca_certs(True) != before.get_ca_certs(True)

    def note_chain(self, sock: ssl.SSLSocket) -> None:
        """Follow the CA if a server's chain leads from it to a newer one."""
        chain = _chain_of(sock)
        if self.tls and len(chain) > 2 and chain[-1] not in self.tls.get_ca_certs(True) and not self.follow_ca():
            self.ca_from = None  # don't try again for each request


def _chain_of(sock: Any) -> list[bytes]:
    """Return the certificates that a server has sent. Before Python 3.13, the method for that is private."""
    if hasattr(sock, "get_unverified_chain"):
        return list(sock.get_unverified_chain())
    return [ssl.PEM_cert_to_DER_cert(c.public_bytes()) for c in sock._sslobj.get_unverified_chain() or []]


def _run_mezzo(saved: Path) -> None:
    """Run a command that brings a saved login up to date."""
    with contextlib.suppress(OSError, subprocess.TimeoutExpired):
        subprocess.run(["mezzo", "whoami", "--login", saved.stem], capture_output=True, timeout=30)


def _split(addresses: str) -> list[str]:
    return addresses.replace(",", " ").split()


def _url(address: str, scheme: str, port: int) -> str:
    url = urlsplit(address if "://" in address else f"{scheme}://{address}")
    if url.scheme not in ("http", "https") or not url.hostname or url.username or url.path.strip("/"):
        raise ValueError(f"address {address.rpartition('@')[2]!r}: want HOST:PORT or https://HOST:PORT")
    host = f"[{url.hostname}]" if ":" in url.hostname else url.hostname
    return f"{url.scheme}://{host}:{url.port or port}"


def _folder(env: dict[str, str]) -> Path:
    if "CONFIG_DIR" in env:
        return Path(env["CONFIG_DIR"], "logins")
    home = os.path.expanduser("~")
    usual = {"darwin": f"{home}/Library/Application Support", "win32": os.environ.get("APPDATA")}.get(sys.platform)
    return Path(usual or os.environ.get("XDG_CONFIG_HOME") or f"{home}/.config", "mezzo", "logins")


def _read_saved(path: Path) -> dict[str, Any]:
    try:
        saved: dict[str, Any] = json.loads(path.read_text("utf-8-sig"))
        if saved["masters"]:
            return saved
    except (ValueError, KeyError, TypeError):
        pass
    raise ValueError(f"the saved login in {path} is damaged; run 'mezzo logout {path.stem}', and log in again")


def _fits(saved: dict[str, Any], env: dict[str, str]) -> bool:
    """Report whether the masters and the CA in the variables, if any, are those of a saved login."""
    scheme = urlsplit(saved["masters"][0]).scheme
    known = {_url(a, scheme, _MASTER_PORT) for a in saved["masters"]}
    if any(_url(a, scheme, _MASTER_PORT) not in known for a in _split(env.get("MASTER", ""))):
        return False
    if "CA_FILE" not in env:
        return True
    ca = "".join(saved.get("ca", "").split())
    return bool(ca) and ca in "".join(Path(env["CA_FILE"]).read_text().split())


def _find_saved(env: dict[str, str]) -> tuple[Path | None, dict[str, Any]]:
    folder = _folder(env)
    if name := env.get("LOGIN"):
        if not os.path.exists(path := folder / f"{name}.json"):
            raise ValueError(f"no saved login is named {name!r}; 'mezzo login list' shows yours")
        if not _fits(saved := _read_saved(path), env):
            raise ValueError(f"the login {name!r} is for another cluster than MEZZO_MASTER and MEZZO_CA_FILE")
        return path, saved
    if not os.access(folder, os.R_OK | os.X_OK):  # tasks have no home
        return None, {}
    current = folder / "current"
    paths = [folder / f"{current.read_text('utf-8-sig').strip()}.json"] if current.exists() else []
    for path in filter(Path.exists, paths + (sorted(folder.glob("*.json")) if "MASTER" in env else [])):
        try:
            if _fits(saved := _read_saved(path), env):
                return path, saved
        except ValueError:
            if "MASTER" not in env:
                raise
    return None, {}
