"""What the tasks of a MezzoCluster run: Dask's scheduler, or one worker.

The jobs carry this file into their sandboxes, so it must import nothing of mezzo_framework.
"""

import asyncio
import json
import logging
import os
import signal
import sys
import time
from typing import Any

from distributed import Nanny, Scheduler, Security

# The container's interface on the network "cluster". Without one, Dask looks for the route to a public address.
INTERFACE = "eth0"

# Mezzo signals the whole process group, but the nanny's child has to live until it has handed over its results.
# With SIG_IGN, the programs that tasks start would ignore the signal, too.
SURVIVE_SIGTERM = "import signal\nsignal.signal(signal.SIGTERM, lambda *_: None)\n"

logger = logging.getLogger("distributed.mezzo")


async def run_scheduler(security: Security, death_timeout: float, options: dict[str, Any]) -> None:
    """Runs the scheduler until its MezzoCluster has been silent for death_timeout seconds."""
    scheduler = Scheduler(interface=INTERFACE, protocol="tls", security=security, **options)
    last_heartbeat = time.monotonic()

    def heartbeat() -> dict[str, int]:
        nonlocal last_heartbeat
        last_heartbeat = time.monotonic()
        return {worker.name: len(worker.processing) for worker in scheduler.workers.values()}

    scheduler.handlers["mezzo_heartbeat"] = heartbeat
    async with scheduler:
        finished = asyncio.create_task(scheduler.finished())
        while not finished.done():
            if time.monotonic() - last_heartbeat > death_timeout:
                logger.warning("Ending, because the MezzoCluster has been silent for %g seconds", death_timeout)
                break
            await asyncio.wait([finished], timeout=1)


async def run_worker(security: Security, death_timeout: float, options: dict[str, Any]) -> None:
    """Runs a worker until the scheduler closes it. On SIGTERM, it first moves its results to other workers."""
    preload = [SURVIVE_SIGTERM, *options.pop("preload", [])]
    nanny = Nanny(
        os.environ["SCHEDULER_ADDRESS"],
        name=os.environ["WORKER_NAME"],
        security=security,
        death_timeout=death_timeout,
        preload=preload,
        **{"local_directory": os.environ["MESOS_SANDBOX"], **options},
    )
    async with nanny:
        terminated = asyncio.Event()
        asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, terminated.set)
        events = [asyncio.create_task(terminated.wait()), asyncio.create_task(nanny.finished())]
        await asyncio.wait(events, return_when=asyncio.FIRST_COMPLETED)
        if terminated.is_set():
            await retire(nanny)


async def retire(nanny: Nanny) -> None:
    """Moves the worker's results and tasks elsewhere. Its tasks aren't blamed for its end."""
    address = nanny.worker_address
    nanny.close_gracefully(reason="sigterm")
    logger.info("Retiring, because Mezzo is stopping this worker")
    try:
        if not await nanny.scheduler.retire_workers(workers=[address], close_workers=False, remove=True):
            logger.warning("No other worker could take this worker's results")
            await nanny.scheduler.unregister(address=address, expected=True, stimulus_id=f"sigterm-{time.time()}")
    except OSError as error:
        logger.warning("Ending without retiring, because the scheduler doesn't answer: %s", error)


def main() -> None:
    """Runs the role that the first argument names, with the settings in $MEZZO_DASK_SETTINGS."""
    role = sys.argv[1]
    settings = json.loads(os.environ["MEZZO_DASK_SETTINGS"])
    pem = os.path.join(os.environ["MESOS_SANDBOX"], "dask.pem")
    certificates = {f"tls_{user}_cert": pem for user in ("scheduler", "worker", "client")}
    security = Security(require_encryption=True, tls_ca_file=pem, **certificates)
    run = {"scheduler": run_scheduler, "worker": run_worker}[role]
    asyncio.run(run(security, settings["death_timeout"], settings["options"]))


if __name__ == "__main__":
    main()
