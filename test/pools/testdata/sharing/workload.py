"""The jobs that each system gets. They are the same in every run."""

import random
from dataclasses import dataclass

SYSTEMS = ("slurm", "ray", "spark", "mpi")
TASKS = 4
"""The tasks or ranks of a job. Each takes one CPU, so a job fills a quarter of the cluster."""
PERIOD = 120
"""Each system gets one burst in so many seconds. On average, the burst keeps its quarter busy for half of that time."""


@dataclass(frozen=True)
class Job:
    """A job whose tasks all sleep for the same time."""

    name: str
    arrival: float
    seconds: int


def jobs_of(system: str, size: str) -> list[Job]:
    """Return a system's jobs in the order of their arrival. The size is full or tiny."""
    if size == "tiny":
        return [Job(f"{system}-{n}", 0, 1) for n in range(2)]
    chance = random.Random(f"1 {system}")
    jobs: list[Job] = []
    for period in range(2):
        burst = period * PERIOD + chance.uniform(0, PERIOD - 20)
        for n in range(chance.randint(3, 7)):
            jobs.append(Job(f"{system}-{len(jobs)}", burst + n, chance.randint(8, 16)))
    return jobs
