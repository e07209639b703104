"""Runs a Dask cluster on Mezzo. It needs the packages distributed and cryptography.

    with MezzoCluster(cores=2, memory="4GiB") as cluster, cluster.get_client() as client:
        cluster.adapt(maximum=10)
        print(client.submit(sum, [1, 2]).result())
"""

import asyncio
import atexit
import contextlib
import itertools
import logging
import math
import time
from collections.abc import Generator, Iterable
from typing import Any

from dask.utils import parse_bytes, parse_timedelta
from distributed import Security
from distributed.comm.addressing import unparse_host_port
from distributed.core import Status, rpc
from distributed.deploy import Cluster
from distributed.utils import NoOpAwaitable

from .dask_jobs import PORT, Group, Options, end_of, remove_ended
from .forward import Forward
from .jobs import Client, Error, Job
from .workers import State, Worker, Workers

logger = logging.getLogger(__name__)

# A start that takes less than this is normal, so nobody is told what it waits for.
_QUIET_SECONDS = 10


class MezzoCluster(Cluster):
    """Dask's scheduler and workers as jobs of your team, for as long as this process lives.

    It returns when the scheduler runs, and raises RuntimeError with the cause if that fails or takes longer than
    start_timeout. mezzo is the client of the job API, by default with your saved login. The other keywords are the
    fields of dask_jobs.Options, such as cores, memory, gpus and image.
    """

    status: Status

    def __init__(
        self,
        n_workers: int = 0,
        *,
        team: str = "",
        mezzo: Client | None = None,
        start_timeout: str | float = "10m",
        asynchronous: bool = False,
        loop: Any = None,
        **options: Any,
    ):
        if team and mezzo:
            raise ValueError("give the team to the Client, or leave out mezzo")
        self.options = Options(**options)
        self.security = Security.temporary()
        self._group = Group(mezzo or Client(team=team))
        self._dispatches = Workers(self._group.client, self._group.worker)
        self._start_timeout = parse_timedelta(start_timeout)
        self._wanted = _count(n_workers)
        self._ids = (f"w{n}" for n in itertools.count(1))
        self.workers: dict[str, float] = {}  # when each planned worker was asked for or last ran, by its name
        self._processing: dict[str, int] = {}  # the number of tasks on each worker that has joined
        self._head: Job = {}  # the instance that runs the scheduler
        self._forward: Forward | None = None  # the way to it, if its agent is out of reach
        self._reported: set[str] = set()
        self._lock = asyncio.Lock()  # held while this cluster's jobs are being changed
        self._loops: list[asyncio.Task[None]] = []
        super().__init__(asynchronous=asynchronous, loop=loop, name=self._group.name)
        if not self.called_from_running_loop:
            self._loop_runner.start()
            try:
                self.sync(self._start)
            except BaseException:
                self.close()
                raise

    def scale(self, n: int = 0, *, jobs: int = 0, cores: float = 0, memory: str | int = 0) -> Any:
        """Ask for n workers, or for enough to have the cores and the memory. It doesn't wait for them."""
        if self.status in (Status.closing, Status.closed):
            raise RuntimeError(f"the cluster {self.name} is closed")
        self._wanted = max(_count(n), _count(jobs), self._workers_for(cores, memory))
        return NoOpAwaitable() if self.asynchronous else None

    def adapt(self, **options: Any) -> Any:
        """Let the number of workers follow the work, and return Dask's Adaptive, which gets the options.

        Besides minimum and maximum, there are minimum_ and maximum_jobs, _cores and _memory.
        """
        for bound, choose in (("minimum", max), ("maximum", min)):
            counts = [options.pop(key) for key in (bound, f"{bound}_jobs") if options.get(key) is not None]
            if (cores := options.pop(f"{bound}_cores", None)) is not None:
                counts.append(self._workers_for(cores, 0))
            if (memory := options.pop(f"{bound}_memory", None)) is not None:
                counts.append(self._workers_for(0, memory))
            if counts:
                options[bound] = choose(counts)
        return super().adapt(**options)

    def scale_down(self, workers: Iterable[str]) -> None:
        """Give back workers by name. Adaptive calls this after it has retired them."""
        for name in self.workers.keys() & workers:
            del self.workers[name]
            self._wanted = max(0, self._wanted - 1)

    def close(self, timeout: float | None = None) -> Any:
        """Stop the scheduler and the workers, and remove their jobs."""
        closing = super().close(timeout)
        if not self.asynchronous:
            self._loop_runner.stop()
        return closing

    @property
    def requested(self) -> set[str]:
        """The names of the workers that were asked for."""
        return set(self.workers)

    @property
    def observed(self) -> set[str]:
        """The names of the workers that have joined the scheduler."""
        return set(self._processing)

    @property
    def dashboard_link(self) -> str:
        """Nothing: the dashboard has no login, so it isn't reachable from outside the team's network."""
        return ""

    def __await__(self) -> Generator[Any, None, "MezzoCluster"]:
        yield from self._start().__await__()
        return self

    def _workers_for(self, cores: float, memory: str | int) -> int:
        for_memory: float = parse_bytes(memory) / parse_bytes(self.options.memory)
        return math.ceil(max(cores / self.options.cores, for_memory))

    async def _start(self) -> None:
        if self.status != Status.created:
            return
        self.status = Status.starting
        atexit.register(self._remove_jobs)
        try:
            await self._submit()
            await self._await_head()
            await super()._start()
        except Exception as e:
            await self._close(keep_logs=True)
            raise RuntimeError(f"start Dask's scheduler: {e}") from e
        self._loops = [asyncio.create_task(self._send_heartbeats()), asyncio.create_task(self._manage_workers())]

    async def _submit(self) -> None:
        async with self._lock:
            with contextlib.suppress(Error):  # the policies may protect a teammate's jobs
                await asyncio.to_thread(remove_ended, self._group.client)
            pem = self.security.tls_ca_file + self.security.tls_client_key
            await asyncio.to_thread(self._group.submit, self.options, pem)

    async def _await_head(self) -> None:
        began = time.monotonic()
        unreachable = ""
        while self.status == Status.starting:
            status = await asyncio.to_thread(self._group.client.status, self._group.head)
            if cause := end_of(status):
                raise RuntimeError(self._with_advice(f"{unreachable}, and it has ended: {cause}" if unreachable else cause))
            waiting = status.get("waiting") or "it's starting"
            for instance in status.get("instances") or []:
                if instance["phase"] == "running":
                    waiting = unreachable = await self._reach(instance)
                    if not waiting:
                        return
            if time.monotonic() - began > self._start_timeout:
                raise TimeoutError(f"it isn't ready after {self._start_timeout:g} seconds: {waiting}")
            if time.monotonic() - began > _QUIET_SECONDS:
                self._report(f"the scheduler waits: {waiting}")
            await asyncio.sleep(0.5)
        raise RuntimeError("the cluster was closed")

    async def _reach(self, head: Job) -> str:
        """Connect to the scheduler at its agent, or else through the master. Return why not, or "" on success."""
        direct = unparse_host_port(head["address"], head["ports"][0]["number"])
        if await self._connect(head, direct):
            return ""
        problem = f"this machine can't reach it at {direct}"
        try:
            forward = await asyncio.to_thread(Forward, head["id"], PORT)
        except OSError as e:
            return f"{problem}, and `mezzo forward` fails: {e}"
        try:
            if not await self._connect(head, forward.address):
                return f"{problem}, or through the master"
            through_master = self.scheduler_comm
            if await self._connect(head, direct):  # the scheduler has only just begun to listen
                await through_master.close_rpc()
            else:
                self._forward = forward
            return ""
        finally:
            if self._forward is not forward:
                forward.close()

    async def _connect(self, head: Job, address: str) -> bool:
        """Connect to the scheduler at HOST:PORT, and return whether that has worked."""
        scheduler = rpc("tls://" + address, connection_args=self.security.get_connection_args("client"), timeout=3)
        try:
            await scheduler.mezzo_heartbeat()
        except OSError:
            await scheduler.close_rpc()
            return False
        self._head, self.scheduler_comm = head, scheduler
        return True

    async def _send_heartbeats(self) -> None:
        """Keep the head alive, and close the cluster once it's gone. This goes on while no job scheduler answers."""
        while self.status == Status.running:
            try:
                self._processing = await asyncio.wait_for(self.scheduler_comm.mezzo_heartbeat(), 10)
            except (OSError, asyncio.TimeoutError) as e:  # noqa: UP041, because Python 3.10 has two such errors
                if cause := await asyncio.to_thread(self._why_head_is_gone):
                    self._report(f"closing, because the scheduler has ended: {cause}")
                    await self._close(keep_logs=True)
                    return
                self._report(f"the scheduler doesn't answer at {self._describe_route()}: {str(e) or 'timed out'}")
            await asyncio.sleep(1)

    def _describe_route(self) -> str:
        address = self.scheduler_address.removeprefix("tls://")
        return f"{address}, which `mezzo forward` leads through the master" if self._forward else str(address)

    def _why_head_is_gone(self) -> str:
        try:
            status = self._group.client.status(self._group.head)
        except Error as e:
            return "its job was purged" if e.status == 404 else ""
        if cause := end_of(status):
            return self._with_advice(cause)
        # A scheduler that starts again knows nothing of this one's tasks, and has another address.
        instances = {instance["id"] for instance in status.get("instances") or []}
        return "" if self._head["id"] in instances else "its instance was lost or replaced"

    async def _manage_workers(self) -> None:
        while self.status == Status.running:
            try:
                await self._plan_workers()
                async with self._lock:
                    if self.status == Status.running:
                        await self._reconcile()
            except (Error, OSError) as e:
                self._report(f"can't change the workers now: {e}")
            await asyncio.sleep(1)

    async def _plan_workers(self) -> None:
        """Plan as many workers as are wanted. Those that haven't joined go first, and then those that Dask chooses."""
        while len(self.workers) < self._wanted:
            self.workers[next(self._ids)] = time.monotonic()
        absent = [name for name in self.workers if name not in self._processing]
        while absent and len(self.workers) > self._wanted:
            del self.workers[absent.pop()]
        if len(self.workers) > self._wanted:
            names = await self.scheduler_comm.workers_to_close(target=self._wanted, attribute="name")
            await self.scheduler_comm.retire_workers(names=names, remove=True, close_workers=True)
            for name in names:
                self.workers.pop(name, None)

    async def _reconcile(self) -> None:
        """Make the dispatches match the plan, and tell Mezzo which of them are idle."""
        found = {worker.id: worker for worker in await asyncio.to_thread(self._dispatches.list)}
        for worker in found.values():
            self._review(worker)
            if worker.id not in self.workers and worker.state != State.STOPPING:
                await asyncio.to_thread(self._dispatches.stop, worker.id)
        scheduler = "tls://" + unparse_host_port(self._head["ip"], PORT)
        for name in [name for name in self.workers if name not in found]:
            parameters = {"SCHEDULER_ADDRESS": scheduler, "WORKER_NAME": name}
            await asyncio.to_thread(self._dispatches.start, name, parameters)
        idle = {name for name in found if self._processing.get(name) == 0}
        if idle != {worker.id for worker in found.values() if worker.idle}:
            await asyncio.to_thread(self._dispatches.mark_idle, idle)
        if self.workers.keys() <= self._processing.keys():
            self._reported.clear()

    def _review(self, worker: Worker) -> None:
        """Say why a planned worker is missing. One that has ended leaves the plan, so that another replaces it."""
        if worker.id not in self.workers:
            return
        if worker.state == State.ENDED:
            del self.workers[worker.id]
            self._report(f"replacing a worker that has ended: {worker.message}")
        elif worker.state != State.WAITING:
            self.workers[worker.id] = time.monotonic()
        elif time.monotonic() - self.workers[worker.id] > _QUIET_SECONDS:
            self._report(f"a worker waits: {worker.message or 'it is starting'}")

    def _report(self, problem: str) -> None:
        """Log a problem once while it lasts, also for get_logs."""
        if problem not in self._reported:
            self._reported.add(problem)
            self._cluster_manager_logs.append((time.time(), problem))
            logger.warning("%s: %s", self.name, problem)

    def _with_advice(self, cause: str) -> str:
        return f"{cause}; see `mezzo logs --both {self._group.head}`"

    async def _close(self, keep_logs: bool = False) -> None:
        async with self._lock:
            if self.status == Status.closed:
                return
            for task in self._loops:
                if task is not asyncio.current_task():
                    task.cancel()
            self.status = Status.closing
            await asyncio.to_thread(self._remove_jobs, keep_logs)
            await super()._close()
            if self._forward:
                self._forward.close()

    def _remove_jobs(self, keep_logs: bool = False) -> None:
        """This blocks, because Python starts no more threads when it exits."""
        self.status = Status.closing
        atexit.unregister(self._remove_jobs)
        try:
            self._group.remove(keep_logs=keep_logs)
        except Error as e:
            self._report(f"can't remove the jobs; they end by themselves after death_timeout: {e}")


def _count(workers: int) -> int:
    if not isinstance(workers, int) or workers < 0:
        raise ValueError(f"the number of workers must be a whole number from 0, not {workers!r}")
    return workers
