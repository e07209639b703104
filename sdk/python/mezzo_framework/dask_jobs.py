"""The jobs of a MezzoCluster: a head that runs Dask's scheduler, and a job whose dispatches are the workers."""

import base64
import json
import math
import re
import shlex
import sys
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from importlib.resources import files
from typing import Any

from dask.utils import parse_bytes, parse_timedelta

from .jobs import Client, Error, Job

PORT = 8786
"""Where the scheduler listens in its container."""

_MIB = 1 << 20

# Dask imports code from its temporary folder, and tasks without an image share /tmp with other teams. So that folder
# is in the sandbox. The link keeps the paths of sockets short enough.
_TMPDIR = "/dev/shm/tmp"
_MAKE_TMPDIR = f'mkdir -p "$MESOS_SANDBOX/tmp" && ln -s "$MESOS_SANDBOX/tmp" {_TMPDIR} || exit'


@dataclass(frozen=True, kw_only=True)
class Options:
    """What MezzoCluster's jobs run with. docs/dask.md describes each field."""

    cores: float = 1
    memory: str | int = "2GiB"
    gpus: int = 0
    image: str | None = None
    python: str | None = None
    env: Mapping[str, str] = field(default_factory=dict)
    job_script_prologue: Sequence[str] = ()
    borrow: bool = True
    kill_timeout: str | float = "1m"
    death_timeout: str | float = "2m"
    scheduler_cores: float = 0.5
    scheduler_memory: str | int = "1GiB"
    scheduler_options: Mapping[str, Any] = field(default_factory=dict)
    worker_options: Mapping[str, Any] = field(default_factory=dict)
    task_options: Mapping[str, Any] = field(default_factory=dict)
    job_options: Mapping[str, Any] = field(default_factory=dict)

    def __post_init__(self) -> None:
        for name in ("cores", "scheduler_cores"):
            if not getattr(self, name) > 0:
                raise ValueError(f"{name} must be above 0")
        for name in ("memory", "scheduler_memory"):
            if parse_bytes(getattr(self, name)) < _MIB:
                raise ValueError(f"{name} is less than 1 MiB; give it a unit, as in '4GiB'")
        if parse_timedelta(self.death_timeout) < 5:
            raise ValueError("death_timeout must be at least 5 seconds")
        if isinstance(self.job_script_prologue, str):
            raise TypeError("job_script_prologue must be a list of lines")


class Group:
    """A cluster's two jobs, and the secret with its TLS key. Its methods block, and raise jobs.Error if they fail."""

    def __init__(self, client: Client, name: str = ""):
        self.client = client
        self.name = name or f"dask-{uuid.uuid4().hex[:8]}"
        self.head, self.worker = f"{self.name}/scheduler", f"{self.name}/worker"
        self._may_exist = bool(name)

    def submit(self, options: Options, pem: str) -> None:
        """Start the head, and store the workers' job. pem has the key and the certificate that everybody uses."""
        jobs = [self._head_job(options), self._worker_job(options)]
        secrets = {self.name: base64.b64encode(pem.encode()).decode()}
        self._may_exist = True
        try:
            self.client.call("POST", "/v1/jobs", {"jobs": jobs, "secrets": secrets})
        except Error as e:
            self._may_exist = not e.status  # without an answer, the jobs may have been stored
            raise

    def remove(self, *, keep_logs: bool = False) -> None:
        """Stop everything, and forget it. With keep_logs, the stopped head stays. It's safe to repeat."""
        if not self._may_exist:
            return
        # The head goes last, because remove_ended finds the rest by it.
        self._stop({"stop": [self.worker], "purge": True})
        self._stop({"stop": [self.head], "purge": not keep_logs, "secrets": {self.name: ""}})

    def _stop(self, submission: Job) -> None:
        try:
            self.client.call("POST", "/v1/jobs", submission)
        except Error as e:
            if e.status != 404:
                raise

    def _head_job(self, options: Options) -> Job:
        settings = {"dashboard": False, **options.scheduler_options, "port": PORT}
        task = self._task(options, "scheduler", settings) | {
            "cpus": options.scheduler_cores,
            "mem": parse_bytes(options.scheduler_memory) // _MIB,
            "port": [{"name": "dask", "to": PORT}],
            "dispatches": [self.worker],
        }
        return {"name": self.head, "type": "batch", "task": task}

    def _worker_job(self, options: Options) -> Job:
        mem = parse_bytes(options.memory) // _MIB
        settings = {"nthreads": math.ceil(options.cores), "memory_limit": mem * _MIB, **options.worker_options}
        if options.gpus:
            settings["resources"] = {"GPU": options.gpus, **settings.get("resources", {})}
        task = self._task(options, "worker", settings) | {
            "cpus": options.cores,
            "mem": mem,
            "gpus": options.gpus,
            "kill_timeout": f"{parse_timedelta(options.kill_timeout)}s",
        }
        return {
            "preemptible": options.borrow,
            "restart": {"retries": 3},
            **options.job_options,
            "name": self.worker,
            "type": "batch",
            "parameter": [{"name": "SCHEDULER_ADDRESS"}, {"name": "WORKER_NAME"}],
            "task": task,
        }

    def _task(self, options: Options, role: str, settings: Mapping[str, Any]) -> Job:
        python = options.python or ("python3" if options.image else sys.executable)
        start = f'exec {shlex.quote(python)} "$MESOS_SANDBOX/dask_node.py" {role}'
        encoded = json.dumps({"death_timeout": parse_timedelta(options.death_timeout), "options": settings})
        extra = options.task_options
        return {
            **extra,
            "image": options.image or "",
            "command": "\n".join([_MAKE_TMPDIR, *options.job_script_prologue, start]),
            "networks": ["cluster"],
            "env": {"TMPDIR": _TMPDIR, **extra.get("env", {}), **options.env, "MEZZO_DASK_SETTINGS": encoded},
            "files": {**extra.get("files", {}), "dask_node.py": (files(__package__) / "dask_node.py").read_text()},
            "secret": [*extra.get("secret", []), {"name": self.name, "file": "dask.pem"}],
        }


def end_of(status: Job) -> str:
    """Return why a head has ended, or "" if it hasn't."""
    if status.get("stopped"):
        return "its job was stopped"
    run = (status.get("runs") or [{}])[-1]
    if run.get("phase") == "succeeded":
        return "it was shut down, or hasn't heard from its MezzoCluster for death_timeout"
    if run.get("phase") == "failed":
        return str(status.get("last_failure", {}).get("message") or run.get("message") or "it has failed")
    return ""


def remove_ended(client: Client) -> None:
    """Forget the team's clusters whose heads have ended. A process that is killed leaves such a cluster."""
    for status in client.jobs():
        match = re.fullmatch(r"(dask-[0-9a-f]{8})/scheduler", status["name"])
        if match and end_of(status):
            Group(client, match[1]).remove()
