"""Runs the head of the package slurm: slurmctld, and a loop that starts and returns workers as the queue needs them.

Each worker is one dynamic node with the worker's ID as its name and its host name. IDs are never used twice.
"""

from __future__ import annotations

import enum
import hashlib
import logging
import math
import os
import re
import signal
import sys
import time
from fractions import Fraction
from pathlib import Path

from .jobs import Error
from .slurm_setup import HOME, Pool, SlurmError, prepare, remove_node, set_state, slurm, spawn
from .workers import State, Worker, Workers

log = logging.getLogger(__name__)

QUEUE_FIELDS = """Reason EligibleTime ArrayTaskID OverSubscribe
    NumNodes NumCPUs NumTasks tres-alloc tres-per-node tres-per-job tres-per-task""".split()
WANTS_NODES = ("None", "Resources", "Priority", "ReqNodeNotAvail", "Nodes required", "NodeDown")
"""How the reasons begin for which a further node helps. Other jobs wait for a dependency, a time or a person."""
SPARE = "not started yet; workers start when jobs need them"
REGISTER_TIMEOUT = 120
LAUNCH_LAG = 5
"""For so many seconds, a worker may be listed as waiting although its node has registered."""
FAILURE_PAUSE = 10


class Phase(enum.Enum):
    """What Mezzo and Slurm together know of a worker."""

    WAITING = "waits for room, and has no node"
    STARTING = "runs, but has no node yet"
    IDLE = "has a node without jobs"
    BUSY = "has a node with jobs"
    RETIRING = "gets no new jobs, and is returned after its last one"
    STOPPING = "drains its own node"
    ABSENT = "has a node, but doesn't run"
    FAILED = "has ended, or its node is down"


def phase_of(worker: Worker, node: set[str] | None, revision: str) -> Phase:
    """Combine a worker's state with the words of its node's state."""
    if worker.state is State.STOPPING:
        return Phase.STOPPING
    if worker.state is State.ENDED or node and node & {"down", "inval", "invalid_reg"}:
        return Phase.FAILED
    if node is None:
        return Phase.WAITING if worker.state is State.WAITING else Phase.STARTING
    if worker.state is State.WAITING:
        return Phase.ABSENT
    if "drain" in node or worker.parameters.get("REVISION") != revision:
        return Phase.RETIRING
    return Phase.IDLE if "idle" in node and "completing" not in node else Phase.BUSY


def nodes_needed(queue: str, pool: Pool) -> int:
    """Return how many empty nodes the pending jobs would fill. Each line of the queue has the QUEUE_FIELDS of a job."""
    total, widest = Fraction(0), 0
    for line in queue.splitlines():
        reason, eligible, indexes, sharing, width, cpus, tasks, tres, per_node, per_job, per_task, _ = line.split("|")
        # A new job's reason is about nodes even if it also waits for something else.
        if not (reason.startswith(WANTS_NODES) and eligible.isdigit() and int(eligible) <= time.time()):
            continue
        nodes = int(width.partition("-")[0])
        gpus = max(_gpus(per_node) * nodes, _gpus(per_job), _gpus(per_task) * int(tasks if tasks.isdigit() else 1))
        size = max(Fraction(int(cpus), pool.cpus), _memory(tres) / pool.job_mem, Fraction(gpus, pool.gpus or 1))
        nodes = max(nodes, math.ceil(size))
        jobs_per_node = 1 if sharing == "NO" else math.floor(nodes / size)
        total += Fraction(_array_size(indexes) * nodes, jobs_per_node)
        widest = max(widest, nodes)
    return max(math.ceil(total), widest)


def _gpus(tres: str) -> int:
    found = re.search(r"gpu(?:[:=](\d+))?", tres)
    return int(found[1] or 1) if found else 0


def _memory(tres: str) -> Fraction:
    found = re.search(r"\bmem=([\d.]+)([MGT])", tres)
    return Fraction(found[1]) * (1 << 10 * "MGT".index(found[2])) if found else Fraction(0)


def _array_size(indexes: str) -> int:
    """Count the tasks that may run at once, for indexes such as "1,5-20:3%2". A job that isn't an array has "N/A"."""
    ranges, _, throttle = indexes.partition("%")
    found = re.findall(r"(\d+)(?:-(\d+))?(?::(\d+))?", ranges)
    count = sum(len(range(int(first), int(last or first) + 1, int(step or 1))) for first, last, step in found) or 1
    return min(count, int(throttle or count) or count)


class Autoscaler:
    """Keeps as many workers as the queue needs. It learns all but its timers anew in each step."""

    def __init__(self, pool: Pool, workers: Workers, parameters: dict[str, str], counter: Path):
        self.pool, self.workers, self.parameters, self.counter = pool, workers, parameters, counter
        self.phases: dict[str, tuple[Phase, float]] = {}
        """Each worker's phase, and when that began."""
        self.new: set[str] = set()
        """The workers that this head has started, and that haven't had a node yet."""
        self.returned: set[str] = set()
        """The workers that are still listed, but need no more care."""
        self.paused_until = 0.0
        self.failure = self.reason = ""

    def step(self) -> None:
        """Look at Slurm and the workers once, and act."""
        lines = slurm("sinfo", "--noheader", "--Node", "--Format", "NodeList:|,StateComplete:").splitlines()
        states = (line.strip().split("|") for line in lines if not line.startswith("spare"))
        nodes = {name: set(re.findall(r"\w+", state)) for name, state in states}
        workers = self._observe(nodes)
        for name in nodes.keys() - {w.id for w in workers}:
            remove_node(name, "the worker is gone")
        for worker in workers:
            self._tend(worker, has_node=worker.id in nodes)
        fields = ",".join(name + ":|" for name in QUEUE_FIELDS)
        self._scale(nodes_needed(slurm("squeue", "--noheader", "--states=PENDING", "--Format", fields), self.pool))
        if (idle := set(self._in(Phase.IDLE))) != {w.id for w in workers if w.idle}:
            self.workers.mark_idle(idle)
        late = [id for id in self._in(Phase.WAITING) if self._age(id) > LAUNCH_LAG]
        causes = [f"{w.id} waits: {w.message}" for w in workers if w.id in late and w.message]
        self.explain(self.failure if time.monotonic() < self.paused_until else next(iter(causes), SPARE))

    def explain(self, reason: str) -> None:
        """Show in `sinfo -R` and in the log why there are no more nodes."""
        if reason != self.reason:
            set_state(self.pool.spares, "DRAIN", " ".join(reason.split()))
            if reason != SPARE:
                log.warning("%s", reason)
            self.reason = reason

    def _observe(self, nodes: dict[str, set[str]]) -> list[Worker]:
        listed, before = self.workers.list(), self.phases
        self.returned &= {w.id for w in listed}
        # A worker that has already ended when this head first sees it was returned by an earlier head, or has failed since.
        self.returned |= {w.id for w in listed if w.state is State.ENDED} - before.keys() - self.new
        workers = [w for w in listed if w.id not in self.returned]
        self.new &= {w.id for w in workers} - nodes.keys()
        self.phases = {}
        for w in workers:
            phase = phase_of(w, nodes.get(w.id), self.parameters["REVISION"])
            same = w.id in before and before[w.id][0] is phase
            self.phases[w.id] = before[w.id] if same else (phase, time.monotonic())
        return workers

    def _in(self, *phases: Phase) -> list[str]:
        return [id for id, (phase, _) in self.phases.items() if phase in phases]

    def _age(self, id: str) -> float:
        return time.monotonic() - self.phases[id][1]

    def _tend(self, worker: Worker, has_node: bool) -> None:
        phase, age = self.phases[worker.id][0], self._age(worker.id)
        if phase is Phase.RETIRING:
            self._retire(worker.id)
        elif phase is Phase.FAILED or phase is Phase.ABSENT and age > LAUNCH_LAG:
            cause = worker.message or "its node is down"
            if has_node:
                remove_node(worker.id, cause)
            if worker.id not in self.new:
                log.warning("%s was lost: %s", worker.id, cause)
                self._return(worker.id)
            else:
                self._give_up(worker.id, cause)
        elif phase is Phase.STARTING and age > REGISTER_TIMEOUT:
            self._give_up(worker.id, "its node didn't register")

    def _give_up(self, id: str, cause: str) -> None:
        """Return a worker that couldn't start. The next one would probably fail too, so wait a little."""
        self.failure, self.paused_until = f"{id} failed: {cause}", time.monotonic() + FAILURE_PAUSE
        self._return(id)

    def _retire(self, id: str) -> None:
        set_state(id, "DRAIN", "the worker is being returned")
        if not slurm("squeue", "--noheader", "--nodelist", id):
            slurm("scontrol", "delete", f"NodeName={id}")
            self._return(id)

    def _return(self, id: str) -> None:
        # Without a shared folder, a worker that has had a node holds the only copy of its jobs' output.
        has_output = id not in self.new and not os.environ["POOL_FOLDER"]
        self.workers.stop(id, purge=not has_output)
        self.returned.add(id)
        del self.phases[id]
        log.info("returned %s", id)

    def _scale(self, needed: int) -> None:
        surplus = len(self._in(Phase.WAITING, Phase.STARTING, Phase.ABSENT, Phase.IDLE)) - needed
        if surplus > 0:
            expired = [id for id in self._in(Phase.IDLE) if self._age(id) >= self.pool.idle_timeout]
            waiting = sorted(self._in(Phase.WAITING), key=self._age)
            for id in (waiting + expired)[:surplus]:
                (self._return if id in waiting else self._retire)(id)
        elif time.monotonic() >= self.paused_until:
            for _ in range(min(-surplus, self.pool.max_workers - len(self.phases))):
                self._start()

    def _start(self) -> None:
        number = int(self.counter.read_text() or 0) + 1 if self.counter.exists() else 1
        while f"node{number}" in self.returned or f"node{number}" in self.phases:  # the counter is on a new volume
            number += 1
        self.counter.write_text(str(number))
        id = f"node{number}"
        self.workers.start(id, {**self.parameters, "NODE": id})
        self.new.add(id)
        log.info("asked for %s", id)


def worker_parameters() -> dict[str, str]:
    """Return the head's DNS name, and a hash of the package's variables. Workers with another hash are replaced."""
    path = reversed(os.environ["MEZZO_JOB"].split("/"))
    variables = repr(sorted(item for item in os.environ.items() if item[0].startswith("POOL_")))
    return {
        "HEAD": ".".join([*path, os.environ["MEZZO_TEAM"], os.environ["POOL_DNS_DOMAIN"].strip(".")]),
        "REVISION": hashlib.sha256(variables.encode()).hexdigest()[:12],
    }


def _step(scaler: Autoscaler) -> None:
    ready = HOME / "ready"
    if not ready.exists():
        scaler.explain(SPARE)
        slurm("scontrol", "update", "PartitionName=main", "State=UP")
        ready.touch()
    try:
        scaler.step()
    except Error as e:
        scaler.explain(f"ask the job scheduler: {e}")


def main() -> None:
    """Run slurmctld and the loop until SIGTERM, or until a daemon ends."""
    pool = Pool.from_environment()
    scaler = Autoscaler(pool, Workers.from_environment()["worker"], worker_parameters(), Path("state/last-node"))
    munged = prepare(pool, "127.0.0.1")
    slurmctld = spawn("slurmctld", "-D")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        while slurmctld.poll() is None and munged.poll() is None:
            try:
                _step(scaler)
            except SlurmError as e:
                log.warning("%s", e)
            time.sleep(1)
        sys.exit("slurmctld or munged has ended")
    finally:
        slurmctld.terminate()  # it saves the queue
        slurmctld.wait()


if __name__ == "__main__":
    main()
