"""Adds up a number from each node. slurm_test.go runs this with the guide's script for torchrun."""

import socket
from pathlib import Path

import torch
import torch.distributed as dist

dist.init_process_group("gloo")
rank, size = dist.get_rank(), dist.get_world_size()
total = torch.tensor(rank + 1)
dist.all_reduce(total)
(Path.home() / f"rank{rank}").write_text(f"rank {rank} of {size} on {socket.gethostname()}: sum {total.item()}\n")
dist.destroy_process_group()
