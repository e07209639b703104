"""Trains a small network on synthetic data, with PyTorch's DistributedDataParallel.

Start it with torchrun, or with python if RANK, WORLD_SIZE, MASTER_ADDR and MASTER_PORT are set.
"""

import argparse
import os
import signal
import sys
import threading
from pathlib import Path

import torch
import torch.distributed as dist
from torch import nn

FEATURES = 16
BATCH_SIZE = 64
SAVE_EVERY = 100


def batch(step: int) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns this worker's inputs and targets for a step."""
    generator = torch.Generator().manual_seed(step * dist.get_world_size() + dist.get_rank())
    inputs = torch.randn(BATCH_SIZE, FEATURES, generator=generator)
    return inputs, inputs.abs().sum(dim=1, keepdim=True) - inputs[:, :1] * inputs[:, 1:2]


def load(path: Path, model: nn.Module, optimizer: torch.optim.Optimizer) -> int:
    """Restores the checkpoint, if there is one, and returns its step."""
    if not path.exists():
        return 0
    state = torch.load(path)
    model.load_state_dict(state["model"])
    optimizer.load_state_dict(state["optimizer"])
    return int(state["step"])


def save(path: Path, model: nn.Module, optimizer: torch.optim.Optimizer, step: int) -> None:
    """Replaces the checkpoint atomically, so a crash leaves the previous one. All workers must call it."""
    if dist.get_rank() == 0:
        temporary = path.with_suffix(".tmp")
        with temporary.open("wb") as file:
            torch.save({"model": model.state_dict(), "optimizer": optimizer.state_dict(), "step": step}, file)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(path)
    dist.barrier()


def train(checkpoint: Path, steps: int, terminated: threading.Event) -> bool:
    """Trains until the last step, or until any worker is terminated. Returns whether it got to the end."""
    torch.manual_seed(0)
    model = nn.Sequential(nn.Linear(FEATURES, 64), nn.ReLU(), nn.Linear(64, 1))
    optimizer = torch.optim.Adam(model.parameters(), lr=0.003)
    done = load(checkpoint, model, optimizer)
    print(f"resuming after step {done}" if done else "starting without a checkpoint", flush=True)
    parallel = nn.parallel.DistributedDataParallel(model)

    for step in range(done + 1, steps + 1):
        inputs, targets = batch(step)
        loss = nn.functional.mse_loss(parallel(inputs), targets)
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()

        # The signal reaches the workers at different times, but they must stop at the same step.
        totals = torch.tensor([loss.item(), terminated.is_set()])
        dist.all_reduce(totals)
        stopping = bool(totals[1])
        if step in (1, steps) or step % SAVE_EVERY == 0 or stopping:
            save(checkpoint, model, optimizer, step)
            print(f"step {step}: loss {totals[0] / dist.get_world_size():.3f}, saved", flush=True)
        if stopping:
            print(f"terminated after step {step}", flush=True)
            return False
    return True


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--checkpoint", type=Path, required=True, help="a file that all workers can read")
    parser.add_argument("--steps", type=int, required=True)
    args = parser.parse_args()

    dist.init_process_group("gloo")
    terminated = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: terminated.set())
    print(f"rank {dist.get_rank()} of {dist.get_world_size()}, pid {os.getpid()}", flush=True)
    finished = train(args.checkpoint, args.steps, terminated)
    dist.destroy_process_group()
    return 0 if finished else 128 + signal.SIGTERM


if __name__ == "__main__":
    sys.exit(main())
