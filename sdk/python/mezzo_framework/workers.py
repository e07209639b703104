"""Starts and stops the workers of a system that has its own scheduler. Each worker is a dispatch of one job."""

from __future__ import annotations

import enum
import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from urllib.parse import quote

from .jobs import Client, Error


class State(str, enum.Enum):  # noqa: UP042 (Python 3.10 has no StrEnum)
    """How far a worker has come. One that has failed or was taken back may be WAITING again."""

    WAITING = "waiting"
    RUNNING = "running"
    STOPPING = "stopping"
    ENDED = "ended"


@dataclass(frozen=True)
class Worker:
    """How a worker was doing when it was listed."""

    id: str
    state: State
    parameters: dict[str, str]
    message: str
    """Why it waits, stops or has ended."""
    address: str
    """Its IP address, while it's running or stopping."""
    borrowing: bool
    """Whether it uses room that another team can take back."""
    idle: bool


class Workers:
    """The dispatches of a job with parameters. All methods are safe to repeat, and raise jobs.Error if they fail."""

    def __init__(self, client: Client, job: str):
        self.client, self.job = client, job

    @classmethod
    def from_environment(cls) -> dict[str, Workers]:
        """Return the workers of each job in this task's `dispatches`, by the last part of the job's name."""
        if not (names := os.environ.get("MEZZO_DISPATCHES")):
            raise ValueError("MEZZO_DISPATCHES isn't set: run this in a job whose task has `dispatches`")
        client = Client()
        found = {name.rpartition("/")[2]: cls(client, name) for name in names.split(",")}
        if len(found) < len(set(names.split(","))):
            raise ValueError(f"the names in `dispatches` must differ in their last parts: {names}")
        return found

    def start(self, id: str, parameters: Mapping[str, str] | None = None) -> None:
        """Ask for a worker, without waiting for it. The ID has up to 40 lowercase letters, digits and dashes.

        An ID can't start another worker while it's in the list, even if its worker has ended. So use new ones.
        """
        if not id:
            raise ValueError("a worker needs an ID")
        self.client.dispatch(self.job, parameters, id=id)

    def stop(self, id: str, *, purge: bool = True) -> None:
        """Stop a worker, and forget it. It stays in the list until its task has ended.

        Without purge, it then stays in the list as ENDED, so that people can still fetch its logs and files by its name.
        """
        try:
            self.client.stop(f"{self.job}/dispatch-{id}", purge=purge)
        except Error as e:
            if e.status != 404:
                raise

    def mark_idle(self, ids: Iterable[str]) -> None:
        """Say which workers are idle now; all others are busy. Idle ones go first when borrowed room is taken back.

        A worker that starts again is busy, so call this regularly. It costs little if nothing has changed.
        """
        self.client.call("POST", "/v1/idle/" + quote(self.job), {"idle": sorted(ids)})

    def list(self) -> list[Worker]:
        """Return all workers, whoever has started them."""
        return [
            Worker(d["id"], State(d["state"]), d["parameters"], d["message"], d["address"], d["borrowing"], d["idle"])
            for d in self.client.call("GET", "/v1/dispatches/" + quote(self.job))
        ]
