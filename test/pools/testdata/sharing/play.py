"""play.py SYSTEM SIZE AT_ONCE submits a system's jobs as they arrive, and records when its user sees each one end.

It runs one job to warm up, creates the file SYSTEM.ready, and waits for the file start, which has the starting time.
"""

import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from workload import TASKS, Job, jobs_of

WORK = Path(__file__).parent
TASK = str(WORK / "task")
Runner = Callable[[Job], object]


def slurm() -> Runner:
    """A job is an array. `sbatch --wait` would notice its end up to half a minute late."""

    def run(job: Job) -> None:
        script = f"exec {TASK} {job.name} $SLURM_ARRAY_TASK_ID {job.seconds}"
        options = [f"--array=0-{TASKS - 1}", f"--job-name={job.name}", "--mem=64", "--output=/dev/null"]
        subprocess.run(["sbatch", *options, "--wrap", script], check=True)
        time.sleep(job.seconds)
        while subprocess.check_output(["squeue", "--noheader", "--name", job.name]):
            time.sleep(0.5)

    return run


def ray() -> Runner:
    """All jobs share one driver, which keeps one worker."""
    import ray
    from ray.autoscaler.sdk import request_resources

    ray.init("auto")
    request_resources(num_cpus=TASKS)
    task = ray.remote(max_retries=-1, retry_exceptions=True)(lambda command: subprocess.check_call(command))
    return lambda job: ray.get([task.remote([TASK, job.name, str(n), str(job.seconds)]) for n in range(TASKS)])


def spark() -> Runner:
    """All jobs share one driver."""
    from pyspark import SparkContext

    context = SparkContext(appName="spark")

    def run(job: Job) -> None:
        commands = [[TASK, job.name, str(n), str(job.seconds)] for n in range(TASKS)]
        context.parallelize(commands, TASKS).foreach(subprocess.check_call)

    return run


def mpi() -> Runner:
    """A job that is taken back fails, and its user starts it again."""

    def run(job: Job) -> None:
        command = ["mezzo", "mpirun", "-n", str(TASKS), "--", str(WORK / "rank"), job.name, str(job.seconds)]
        if not any(subprocess.call(command) == 0 for _ in range(10)):
            raise RuntimeError(f"{job.name} has failed ten times")

    return run


def main(system: str, size: str, at_once: str) -> None:
    """Play the jobs. Those beyond at_once wait here, in the order of their arrival."""
    run = {"slurm": slurm, "ray": ray, "spark": spark, "mpi": mpi}[system]()
    run(Job("warm-up", 0, 1))
    (WORK / f"{system}.ready").touch()
    while not (WORK / "start").exists():
        time.sleep(0.2)
    start = float((WORK / "start").read_text())

    def complete(job: Job) -> None:
        run(job)
        with (WORK / "jobs").open("a") as ends:
            ends.write(f"{job.name} {time.time()}\n")

    with ThreadPoolExecutor(int(at_once)) as threads:
        results = []
        for job in jobs_of(system, size):
            time.sleep(max(0, start + job.arrival - time.time()))
            results.append(threads.submit(complete, job))
        for result in results:
            result.result()


if __name__ == "__main__":
    main(*sys.argv[1:])
