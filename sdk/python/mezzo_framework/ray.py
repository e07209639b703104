"""A node provider for Ray's autoscaler v2, whose workers are dispatches of a Mezzo job.

`python -m mezzo_framework.ray` starts a head that uses it. `mezzo install ray --show` prints the jobs around it.
"""

import argparse
import json
import os
import secrets
import time
from pathlib import Path
from typing import Any

from ray._private.event.event_logger import get_event_logger
from ray._raylet import GcsClient
from ray.autoscaler import tags
from ray.autoscaler.node_provider import NodeProvider
from ray.autoscaler.v2.sdk import get_cluster_resource_state
from ray.core.generated.autoscaler_pb2 import NodeStatus
from ray.core.generated.event_pb2 import Event
from ray.util import get_node_ip_address

from .jobs import Error
from .workers import State, Worker, Workers

_PORT = 6379
_MB = 1 << 20
# Ray's own share of a node's memory for its object store.
_OBJECT_STORE_SHARE = 0.3
# How many seconds a worker that has failed to start keeps its place, so that the next attempt doesn't follow at once.
_RETRY_DELAY = 30
# The autoscaler plans work on the node whose resources it would use best on average. A node that has joined has more
# kinds of resources, such as its address, so a worker that still waits for room would always win. The autoscaler would
# then return a running worker to keep the waiting one. Only workers that haven't joined have these placeholder resources,
# so they come last.
_UNJOINED = {f"mezzo-unjoined-{n}": 1 for n in range(4)}


class MezzoNodeProvider(NodeProvider):
    """Starts and stops Ray's workers. It runs in a task whose `dispatches` names a job NAME/worker.

    Its configuration has `gcs_address`, the head's address, and `log`, a file for why workers wait or fail.
    """

    def __init__(self, provider_config: dict[str, Any], cluster_name: str) -> None:
        """Prepare the provider. The first call to the job scheduler comes later, so that one may be down."""
        super().__init__(provider_config, cluster_name)
        self._workers = Workers.from_environment()["worker"]
        self._gcs = GcsClient(address=provider_config["gcs_address"])
        # What this head has started and not stopped. An earlier head's workers can't join it, so they're stopped.
        self._wanted: set[str] = set()
        self._listed: dict[str, Worker] = {}
        self._failed_at: dict[str, float] = {}
        self._refusal = ""

    def non_terminated_nodes(self, tag_filters: dict[str, str]) -> list[str]:
        """List the nodes. The autoscaler begins each round with it, so it also cleans up and marks idle workers."""
        nodes = get_cluster_resource_state(self._gcs).node_states
        joined = {node.instance_id for node in nodes}
        listed = {}
        for worker in self._workers.list():
            self._report_change(worker)
            if self._is_useful(worker, joined):
                listed[worker.id] = worker
            elif worker.state is not State.STOPPING:
                self.terminate_node(worker.id)
        self._listed = listed
        idle = {node.instance_id for node in nodes if node.status == NodeStatus.IDLE} & set(listed)
        if idle != {worker.id for worker in listed.values() if worker.idle}:
            self._workers.mark_idle(idle)
        return [name for name in ("head", *listed) if tag_filters.items() <= self.node_tags(name).items()]

    def node_tags(self, node_id: str) -> dict[str, str]:
        """Return a node's kind and type, which have the same name here."""
        kind = tags.NODE_KIND_HEAD if node_id == "head" else tags.NODE_KIND_WORKER
        return {tags.TAG_RAY_NODE_KIND: kind, tags.TAG_RAY_USER_NODE_TYPE: kind}

    def is_running(self, node_id: str) -> bool:
        """Report whether a node's task ran at the start of this round."""
        return node_id == "head" or self._listed[node_id].state is State.RUNNING

    def create_node(self, node_config: dict[str, Any], _tags: dict[str, str], count: int) -> None:
        """Dispatch workers. `node_config` has their parameters, except for NODE."""
        for _ in range(count):
            name = secrets.token_hex(5)
            self._wanted.add(name)
            try:
                self._workers.start(name, {**node_config, "NODE": name})
            except Error as error:
                self._wanted.discard(name)
                # The autoscaler tries again in each round, and doesn't show the cause.
                if self._refusal != str(error):
                    self._refusal = str(error)
                    self._report(f"Mezzo can't start a worker: {error}")
                raise
            self._refusal = ""

    def terminate_node(self, node_id: str) -> None:
        """Stop a worker, or withdraw it from the queue."""
        self._workers.stop(node_id)
        self._wanted.discard(node_id)
        self._failed_at.pop(node_id, None)

    def _is_useful(self, worker: Worker, joined: set[str]) -> bool:
        if worker.id not in self._wanted:
            return False
        if worker.state is not State.ENDED:
            return True
        if worker.id in joined:
            return False
        return time.monotonic() - self._failed_at.setdefault(worker.id, time.monotonic()) < _RETRY_DELAY

    def _report_change(self, worker: Worker) -> None:
        before = self._listed.get(worker.id)
        if not worker.message or worker.id not in self._wanted or worker.state is State.RUNNING:
            return
        if before is None or before.message != worker.message:
            self._report(f"Mezzo worker {worker.id} ({worker.state.value}): {worker.message}")

    def _report(self, message: str) -> None:
        """Write to the head's log, and to the autoscaler's events, which Ray shows in the output of its jobs."""
        log = Path(self.provider_config["log"])
        with log.open("a") as file:
            print(message, file=file)
        get_event_logger(Event.SourceType.AUTOSCALER, str(log.parent)).warning(message)


def _memory(megabytes: float) -> tuple[int, int]:
    """Divide a node's memory between tasks and the object store, in bytes."""
    store = int(megabytes * _MB * _OBJECT_STORE_SHARE)
    return int(megabytes * _MB) - store, store


def _config(options: argparse.Namespace, address: str) -> dict[str, Any]:
    """Return the autoscaler's configuration."""
    memory, store = _memory(options.mem)
    cpus = max(1, int(options.cpus))  # Ray counts whole CPUs
    worker = {
        "resources": {"CPU": cpus, "GPU": options.gpus, "memory": memory, "object_store_memory": store, **_UNJOINED},
        "node_config": {"HEAD": address, "CPUS": str(cpus), "MEMORY": str(memory), "OBJECT_STORE": str(store)},
        "min_workers": 0,
        "max_workers": options.max_workers,
    }
    return {
        "cluster_name": "mezzo",
        "max_workers": options.max_workers,
        "upscaling_speed": options.max_workers,  # ask for all workers at once; Mezzo's queue does the rest
        "idle_timeout_minutes": options.idle_timeout / 60,
        "provider": {
            "type": "external",
            "module": "mezzo_framework.ray.MezzoNodeProvider",
            "gcs_address": address,
            "log": str(options.log.absolute()),
            "disable_node_updaters": True,
            "disable_launch_config_check": True,
            "foreground_node_launch": True,
        },
        "head_node_type": "head",
        "available_node_types": {"head": {"resources": {"CPU": 0}, "node_config": {}}, "worker": worker},
        "cluster_synced_files": [],
        "file_mounts": {},
        "setup_commands": [],
        "head_setup_commands": [],
        "worker_setup_commands": [],
    }


def main() -> None:
    """Replace this process with a Ray head that runs no tasks itself."""
    parser = argparse.ArgumentParser(description=main.__doc__)
    parser.add_argument("--cpus", type=float, required=True, help="CPUs of each worker")
    parser.add_argument("--mem", type=float, required=True, help="memory of each worker, in MB")
    parser.add_argument("--gpus", type=int, required=True, help="GPUs of each worker")
    parser.add_argument("--head-mem", type=float, required=True, help="memory of the head, in MB")
    parser.add_argument("--max-workers", type=int, required=True, help="the most workers at once")
    parser.add_argument("--idle-timeout", type=float, required=True, help="seconds until an idle worker is returned")
    parser.add_argument("--dashboard-port", type=int, required=True, help="the port for the dashboard and for jobs")
    parser.add_argument("--log", type=Path, required=True, help="the file for why workers wait or fail")
    options = parser.parse_args()

    # Without a file of this name, Ray asks the metadata services of clouds where it runs.
    config = Path.home() / "ray_bootstrap_config.yaml"
    config.write_text(json.dumps(_config(options, f"{get_node_ip_address()}:{_PORT}")))
    memory, store = _memory(options.head_mem)
    flags = {
        "port": _PORT,
        "dashboard-host": "0.0.0.0",
        "dashboard-port": options.dashboard_port,
        "num-cpus": 0,
        "num-gpus": 0,
        "memory": memory,
        "object-store-memory": store,
        "autoscaling-config": config,
    }
    # The seconds until a worker that hasn't joined is withdrawn, once no task needs it. A pool that returns idle workers
    # quickly shouldn't start one that would be idle.
    os.environ.setdefault("RAY_AUTOSCALER_PENDING_NODE_IDLE_TIMEOUT_S", str(min(5, int(options.idle_timeout / 10))))
    os.execvp("ray", ["ray", "start", "--head", "--block", *(f"--{name}={value}" for name, value in flags.items())])


if __name__ == "__main__":
    main()
