"""report.py FOLDER SIZE compares the records in FOLDER/static and FOLDER/lent, and draws FOLDER/four-systems.png.

It fails unless every task of every job has run to its end.
"""

import json
import sys
from pathlib import Path
from statistics import mean

from matplotlib.axes import Axes
from matplotlib.figure import Figure
from workload import SYSTEMS, TASKS, jobs_of

CPUS = TASKS * len(SYSTEMS)
NAMES = {"slurm": "Slurm", "ray": "Ray", "spark": "Spark", "mpi": "MPI"}
COLORS = {"slurm": "#0072b2", "ray": "#e69f00", "spark": "#009e73", "mpi": "#cc79a7"}


class Run:
    """The records of one mode. Times are seconds since its start."""

    def __init__(self, folder: Path, size: str):
        start = float((folder / "start").read_text())
        self.jobs = {system: jobs_of(system, size) for system in SYSTEMS}
        self.ends = {job: float(end) - start for job, end in map(str.split, (folder / "jobs").open())}
        self.length = max(self.ends.values())
        self.samples = [(s["time"] - start, s) for s in map(json.loads, (folder / "samples").open())]
        lines = [line.split() for line in (folder / "tasks").open() if not line.startswith("warm-up")]
        self.starts = [line[0] for line in lines if len(line) == 3]
        # If a task has ended twice, the last attempt counts.
        self.tasks = {(t[0], t[1]): (float(t[2]) - start, float(t[3]) - start) for t in lines if len(t) == 4}
        wanted = {(job.name, str(n)) for jobs in self.jobs.values() for job in jobs for n in range(TASKS)}
        if missing := wanted - self.tasks.keys():
            raise SystemExit(f"{folder.name}: these tasks never ended: {sorted(missing)}")

    def completion(self, *systems: str) -> float:
        """Return the mean time from a job's arrival to its end."""
        return mean(self.ends[job.name] - job.arrival for system in systems for job in self.jobs[system])

    def repeated(self, *systems: str) -> int:
        """Return how many attempts of tasks were in vain."""
        attempts = sum(job.startswith(systems) for job in self.starts)
        return attempts - sum(job.startswith(systems) for job, _ in self.tasks)

    def working(self, time: float, *systems: str) -> int:
        """Return how many CPUs run a task that will succeed."""
        return sum(job.startswith(systems) and began <= time < ended for (job, _), (began, ended) in self.tasks.items())

    def utilization(self) -> tuple[float, float]:
        """Return the part of the CPUs that works: until the last job ends, and while jobs could fill the cluster."""
        used, wanted = [], []
        for time in (n / 10 for n in range(int(self.length * 10))):
            used.append(self.working(time, *SYSTEMS))
            open_jobs = sum(j.arrival <= time < self.ends[j.name] for jobs in self.jobs.values() for j in jobs)
            wanted.append(open_jobs * TASKS)
        return mean(used) / CPUS, mean(u for u, w in zip(used, wanted, strict=True) if w >= CPUS) / CPUS

    def draw(self, axes: Axes, title: str) -> None:
        """Draw what each system uses over time, and the arrivals above that."""
        times = [n / 4 for n in range(int(self.length * 4) + 2)]
        layers = [[self.working(time, system) for time in times] for system in SYSTEMS]
        axes.stackplot(times, layers, labels=NAMES.values(), colors=COLORS.values(), step="post", linewidth=0)
        held = [sum(int(cpus) for cpus in s["held"].values()) for _, s in self.samples]
        axes.step([time for time, _ in self.samples], held, color="black", linewidth=0.8, label="allocated")
        for row, system in enumerate(SYSTEMS):
            arrivals = [job.arrival for job in self.jobs[system]]
            axes.plot(arrivals, [CPUS + 1 + row * 0.6] * len(arrivals), "|", color=COLORS[system], markersize=4)
        axes.set(ylabel="CPUs", yticks=range(0, CPUS + 1, TASKS), ylim=(0, CPUS + 3.5))
        axes.set_title(title, loc="left")
        axes.spines[["top", "right"]].set_visible(False)


def main(folder: Path, size: str) -> None:
    """Print the figures, and draw the plot."""
    static, lent = Run(folder / "static", size), Run(folder / "lent", size)
    print("system  jobs   static     lent  speed-up  tasks repeated")
    for name, systems in [*((NAMES[system], [system]) for system in SYSTEMS), ("all", SYSTEMS)]:
        before, after = static.completion(*systems), lent.completion(*systems)
        jobs = sum(len(lent.jobs[system]) for system in systems)
        print(f"{name:6}{jobs:6}{before:7.1f} s{after:7.1f} s{before / after:10.2f}{lent.repeated(*systems):16}")
    for name, run in ("static", static), ("lent", lent):
        overall, busy = run.utilization()
        load = mean(s["load"] for _, s in run.samples)
        print(f"{name}: {run.length:.0f} s, utilization {overall:.0%}, with enough jobs {busy:.0%}, load {load:.1f}")
    figure = Figure(figsize=(9, 5.5), layout="constrained")
    above, below = figure.subplots(2, sharex=True)
    static.draw(above, "A static quarter for each system")
    lent.draw(below, "The same guarantees, lent")
    below.set(xlabel="seconds (the ticks above each plot are arriving jobs)", xlim=(0, None))
    figure.legend(*above.get_legend_handles_labels(), loc="outside upper right", ncols=5, frameon=False)
    figure.savefig(folder / "four-systems.png", dpi=110)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
