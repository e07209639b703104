"""Prints which worker Ray's autoscaler gives up if a driver asks for one, and has an idle one and a waiting one."""

import time
from argparse import Namespace
from pathlib import Path

from mezzo_framework.ray import _config
from ray.autoscaler.v2.instance_manager.config import AutoscalingConfig
from ray.autoscaler.v2.scheduler import ResourceDemandScheduler, SchedulingRequest
from ray.autoscaler.v2.schema import AutoscalerInstance
from ray.core.generated.autoscaler_pb2 import ClusterResourceConstraint, NodeState
from ray.core.generated.instance_manager_pb2 import Instance, NodeKind

options = Namespace(cpus=4, mem=2048, gpus=1, max_workers=2, idle_timeout=3, log=Path("log"))
config = AutoscalingConfig(_config(options, "head:6379"), skip_content_hash=True)
resources = {"CPU": 4, "GPU": 1, "memory": 1e9, "object_store_memory": 1e9, "node:10.0.0.1": 1, "accelerator_type:T4": 1}
joined = NodeState(node_id=b"1", total_resources=resources, available_resources=resources, idle_duration_ms=9000)
worker = {"instance_type": "worker", "node_kind": NodeKind.WORKER}
idle = Instance(instance_id="idle", node_id="31", status=Instance.RAY_RUNNING, **worker)
waiting = Instance(instance_id="waiting", status=Instance.ALLOCATED, **worker)
wanted = ClusterResourceConstraint(resource_requests=[{"request": {"resources_bundle": {"CPU": 1}}, "count": 4}])
request = SchedulingRequest(
    disable_launch_config_check=True,
    node_type_configs=config.get_node_type_configs(),
    idle_timeout_s=config.get_idle_timeout_s(),
    pending_idle_timeout_s=0,
    cluster_resource_constraints=[wanted],
    current_instances=[AutoscalerInstance(im_instance=waiting), AutoscalerInstance(im_instance=idle, ray_node=joined)],
)
scheduler = ResourceDemandScheduler()
scheduler.schedule(request)  # starts the waiting worker's timer
time.sleep(0.01)
print("gives up", *(r.instance_id for r in scheduler.schedule(request).to_terminate))
