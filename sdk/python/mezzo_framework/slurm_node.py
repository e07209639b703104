"""Runs a worker of the package slurm: a dynamic node that keeps jobs within their memory, and drains on SIGTERM."""

import contextlib
import logging
import os
import re
import resource
import signal
import socket
import threading
import time
from collections import defaultdict
from dataclasses import dataclass
from pathlib import Path

from .slurm_setup import Pool, SlurmError, prepare, remove_node, set_state, slurm, spawn

log = logging.getLogger(__name__)

MB = 1 << 20
FILL_RATE = 4000 * MB
"""More bytes than one CPU can fill in a second."""


@dataclass
class Process:
    """A process of a job. Sizes are in bytes."""

    pid: int
    size: int
    limit: int
    """The memory of its step on this node."""


def job_processes() -> dict[str, list[Process]]:
    """Return the processes of each job. Slurm gives them an RLIMIT_RSS, which Linux ignores."""
    jobs = defaultdict(list)
    for pid in map(int, filter(str.isdigit, os.listdir("/proc"))):
        with contextlib.suppress(OSError):  # it has ended, or belongs to another user
            limit, _ = resource.prlimit(pid, resource.RLIMIT_RSS)
            if limit != resource.RLIM_INFINITY:
                _, resident, files = map(int, Path(f"/proc/{pid}/statm").read_text().split()[:3])
                jobs[_job_of(pid)].append(Process(pid, (resident - files) * resource.getpagesize(), limit))
    return jobs


def _job_of(pid: int) -> str:
    """Return the job of a process, or of its closest ancestor that has kept its environment."""
    while not (found := re.search(rb"\bSLURM_JOB_ID=(\d+)", Path(f"/proc/{pid}/environ").read_bytes())):
        pid = int(Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()[1])
    return found[1].decode()


def _own_share(process: Process) -> int:
    """Return the size of a process with only its part of the pages that it shares after a fork. This is slow."""
    with contextlib.suppress(OSError):
        if found := re.search(r"Pss_Anon: +(\d+)", Path(f"/proc/{process.pid}/smaps_rollup").read_text()):
            return int(found[1]) * 1024
    return process.size


def enforce_memory() -> int:
    """Kill the largest process of each job that exceeds its memory. Return the bytes that all jobs use."""
    total = 0
    for job, processes in job_processes().items():
        limit, used = max(p.limit for p in processes), sum(p.size for p in processes)
        if used > limit and len(processes) > 1 and max(p.size for p in processes) <= limit:
            used = sum(map(_own_share, processes))
        if used > limit:
            with contextlib.suppress(ProcessLookupError):
                _kill(job, max(processes, key=lambda p: p.size).pid, limit)
        total += used
    return total


def _kill(job: str, pid: int, limit: int) -> None:
    # The message goes to the process's own stderr first, because the job may end with the process.
    message = f"mezzo: job {job} exceeded its memory of {limit // MB} MB; killing process {pid}\n"
    os.kill(pid, signal.SIGSTOP)
    with contextlib.suppress(OSError):
        stderr = os.open(f"/proc/{pid}/fd/2", os.O_WRONLY | os.O_APPEND | os.O_NONBLOCK)
        with open(stderr, "w") as f:
            f.write(message)
    os.kill(pid, signal.SIGKILL)
    log.warning("killed a process of job %s, which exceeded its memory", job)


def guard_memory(pool: Pool) -> None:
    """Look again before the jobs could fill the task's memory, since the kernel might then kill the wrong job.

    Slurm's own ways don't work here: cgroups need root, and OverMemoryKill looks only once a second.
    """
    while True:
        free = (pool.mem - 48) * MB - enforce_memory()  # the daemons need about that much
        time.sleep(min(max(free / (FILL_RATE * pool.cpus), 0.01), 1))


def known_nodes() -> list[str]:
    """Return the names of the controller's nodes."""
    return slurm("sinfo", "--noheader", "--Node", "--format", "%N").split()


def drain(node: str, timeout: float) -> None:
    """Requeue the node's jobs, wait until they have handled Slurm's SIGTERM, and delete the node."""
    deadline = time.monotonic() + timeout
    set_state(node, "DRAIN", "Mezzo is stopping the worker")
    # A plain job ID could mean a whole array.
    squeue = ("squeue", "--noheader", "--nodelist", node, "--Format", "JobArrayID:|,BatchFlag:|,Requeue:")
    for line in slurm(*squeue).split():
        job, batch, requeue = line.split("|")
        with contextlib.suppress(SlurmError):  # it has ended, or another of its nodes was faster
            if batch != "0" and requeue != "0":
                slurm("scontrol", "requeue", "Incomplete", job)
            else:
                slurm("scancel", job)
    while slurm(*squeue) and time.monotonic() < deadline:
        time.sleep(0.2)
    remove_node(node, "Mezzo has stopped the worker")


def end_jobs(timeout: float) -> None:
    """Give the jobs SIGTERM and their time, without a controller. The next controller requeues them."""
    deadline = time.monotonic() + timeout
    # A controller that is still shutting down must not hear that the jobs have ended.
    for name in Path("/proc").glob("[0-9]*/comm"):
        with contextlib.suppress(OSError):
            if name.read_text() == "slurmstepd\n":
                os.kill(int(name.parent.name), signal.SIGSTOP)
    for processes in job_processes().values():
        for process in processes:
            with contextlib.suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGTERM)
    while any(job_processes().values()) and time.monotonic() < deadline:
        time.sleep(0.2)


def leave(node: str, head: str, timeout: float) -> None:
    """End the node's jobs in an orderly way, through the controller if there is one."""
    try:
        socket.gethostbyname(head)  # Slurm's commands would keep trying for too long
        if node in known_nodes():
            drain(node, timeout)
    except (OSError, SlurmError) as e:
        log.warning("ending the jobs without the head: %s", e)
        end_jobs(timeout)


def main() -> None:
    """Run the node that the job's parameters name."""
    pool, node = Pool.from_environment(), os.environ["NODE"]
    stop = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
    munged = prepare(pool, os.environ["HEAD"])
    while True:
        with contextlib.suppress(SlurmError):
            if node in known_nodes():  # this worker ran before, at another address
                remove_node(node, "the worker has started again")
            break
        if stop.wait(0.5):
            return
    Path("spool").mkdir()
    slurmd = spawn("slurmd", "-D", "-Z", "-N", node, "--conf", pool.node)
    threading.Thread(target=guard_memory, args=(pool,), daemon=True).start()
    while not stop.wait(0.5):
        if slurmd.poll() is not None or munged.poll() is not None:
            raise SystemExit("slurmd or munged has ended")
    leave(node, os.environ["HEAD"], pool.drain_timeout + 2)


if __name__ == "__main__":
    main()
