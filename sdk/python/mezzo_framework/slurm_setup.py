"""Configures Slurm and munge inside one task of the package slurm. They run as the task's user, without root."""

import contextlib
import logging
import os
import pwd
import re
import subprocess
import time
from dataclasses import dataclass
from pathlib import Path

# /dev/shm is the only private folder that has the same path in all tasks, with or without an image.
HOME = Path("/dev/shm/slurm")

# The first version with dynamic nodes.
LEAST_VERSION = (22, 5)

# The spare nodes never run. Slurm checks new jobs against them, so it can accept or refuse a job while there are no
# workers. The partition stays down until the head has drained them.
CONF = """\
ClusterName=mezzo
SlurmctldHost=localhost({controller})
SlurmUser={user}
SlurmdUser={user}
DebugFlags=NO_CONF_HASH
# A requeued job waits until its credential has expired.
AuthInfo=socket={home}/munge.socket,cred_expire=10
StateSaveLocation={home}/sandbox/state/slurmctld
SlurmdSpoolDir={home}/sandbox/spool
SlurmctldPidFile={home}/slurmctld.pid
SlurmdPidFile={home}/slurmd.pid
# `sacct --completion` reads this file. It says which node has a job's output, after slurmctld has forgotten the job.
JobCompType=jobcomp/filetxt
JobCompLoc={home}/sandbox/state/ended-jobs
MailProg=/bin/true
CliFilterPlugins=lua
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
PropagateResourceLimits=NONE
SlurmdParameters=config_overrides
SlurmdTimeout=60
KillWait={pool.drain_timeout}
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU_Memory
SchedulerParameters=sched_interval=2,bf_interval=2,batch_sched_delay=0
DefMemPerCPU={mem_per_cpu}
GresTypes=gpu
EnforcePartLimits=ALL
PrivateData=cloud
# These never run. But without them, slurmctld takes the spares for running after a restart, and tries to reach them.
SuspendProgram=/bin/true
ResumeProgram=/bin/true
# Dynamic nodes aren't in this file, so slurmd can't forward messages to them.
TreeWidth=65533
MaxNodeCount={max_nodes}
NodeName={pool.spares} {pool.node} State=CLOUD
PartitionName=main Nodes=ALL Default=YES MaxNodes={pool.max_workers} State=DOWN
{settings}
"""

# `mezzo exec` starts in the task's sandbox, which no other node has.
CLI_FILTER = """\
function slurm_cli_pre_submit(options)
  if options.chdir == [==[{sandbox}]==] then options.chdir = [==[{folder}]==] end
  return slurm.SUCCESS
end
function slurm_cli_setup_defaults() return slurm.SUCCESS end
function slurm_cli_post_submit() return slurm.SUCCESS end
"""


class SlurmError(Exception):
    """One of Slurm's commands has failed."""


@dataclass(frozen=True)
class Pool:
    """The package's variables. Memory is in MB, and times are in seconds."""

    cpus: int
    mem: int
    gpus: int
    max_workers: int
    idle_timeout: int
    drain_timeout: int

    @classmethod
    def from_environment(cls) -> "Pool":
        """Read the variables POOL_*, and exit if one is invalid."""
        least = {"cpus": 1, "mem": 128, "gpus": 0, "max_workers": 1, "idle_timeout": 0, "drain_timeout": 0}
        values = {name: os.environ["POOL_" + name.upper()] for name in least}
        for name, value in values.items():
            if not value.isdigit() or int(value) < least[name]:
                raise SystemExit(f"{name} must be a whole number of at least {least[name]}, not {value}")
        return cls(**{name: int(value) for name, value in values.items()})

    @property
    def job_mem(self) -> int:
        """The memory that a node has for jobs. The rest is for the daemons, and for a job until it's caught."""
        return self.mem - min(self.mem // 4, 512)

    @property
    def node(self) -> str:
        """A node's resources, as slurm.conf has them."""
        return f"CPUs={self.cpus} RealMemory={self.job_mem}" + (f" Gres=gpu:{self.gpus}" if self.gpus else "")

    @property
    def spares(self) -> str:
        """The names of the spare nodes."""
        return f"spare[1-{self.max_workers}]"


def slurm(*command: str) -> str:
    """Run one of Slurm's commands, and return its output."""
    env = {**os.environ, "SLURM_TIME_FORMAT": "%s", "SLURM_BITSTR_LEN": "0"}  # 0 keeps the indexes of arrays whole
    result = subprocess.run(command, capture_output=True, text=True, errors="replace", env=env, check=False)
    if result.returncode:
        raise SlurmError(f"{' '.join(command)}: {(result.stderr or result.stdout).strip()}")
    return result.stdout


def set_state(nodes: str, state: str, reason: str) -> None:
    """Drain nodes, or set them down, which requeues their jobs."""
    slurm("scontrol", "update", f"NodeName={nodes}", f"State={state}", f"Reason={reason}")


def remove_node(name: str, reason: str) -> None:
    """Requeue a node's jobs at once, and delete the node."""
    set_state(name, "DOWN", reason)
    slurm("scontrol", "delete", f"NodeName={name}")


def spawn(*command: str) -> "subprocess.Popen[bytes]":
    """Start a daemon. It gets its own session, because it must outlast the SIGTERM that the task gets."""
    try:
        return subprocess.Popen(command, start_new_session=True)
    except FileNotFoundError:
        raise SystemExit(f"{command[0]} isn't installed here; see docs/slurm.md") from None


def prepare(pool: Pool, controller: str) -> "subprocess.Popen[bytes]":
    """Write the configuration, start munged, and return its process."""
    logging.basicConfig(level=logging.INFO, format="mezzo: %(message)s")
    os.environ["PATH"] += ":/usr/local/sbin:/usr/sbin"
    _check_version()
    folder = os.environ["POOL_FOLDER"]
    if folder and not _is_writable(Path(folder)):
        # Slurm would only say JobLaunchFailure.
        raise SystemExit(
            f"the shared folder {folder} is missing on this machine, or the team's user can't write to it "
            "(on a machine with private_files, the user nobody needs an image for that)"
        )
    HOME.mkdir(0o755)
    (HOME / "sandbox").symlink_to(Path.cwd())
    Path("tmp").mkdir(exist_ok=True)  # the jobs' TMPDIR, because other teams may share /tmp
    (HOME / "home").symlink_to(_choose_home(folder))  # the package sets $HOME to this link
    _write_conf(pool, controller)
    return _start_munge()


def _check_version() -> None:
    try:
        version = slurm("slurmd", "-V").strip()
    except FileNotFoundError:
        raise SystemExit("slurmd isn't installed here; see docs/slurm.md") from None
    found = re.search(r"(\d+)\.(\d+)", version)
    if found and (int(found[1]), int(found[2])) < LEAST_VERSION:
        raise SystemExit(f"{version} has no dynamic nodes; install Slurm 22.05 or later, or use --set image=NAME")


def _is_writable(folder: Path) -> bool:
    return os.access(folder, os.W_OK | os.X_OK) and folder.is_dir()


def _choose_home(shared: str) -> Path:
    """Return the user's own home on the machine, or else a folder in the shared one, or else a folder in the sandbox."""
    own = Path(pwd.getpwuid(os.getuid()).pw_dir)
    if os.environ["POOL_IMAGE"] in ("none", "") and _is_writable(own):
        return own
    if shared:
        with contextlib.suppress(OSError):
            Path(shared, "home").mkdir(0o700)
        if _is_writable(Path(shared, "home")):
            return Path(shared, "home")
    Path("home").mkdir(exist_ok=True)
    return Path.cwd() / "home"


def _write_conf(pool: Pool, controller: str) -> None:
    conf = CONF.format(
        pool=pool,
        controller=controller,
        home=HOME,
        user=pwd.getpwuid(os.getuid()).pw_name,
        mem_per_cpu=pool.job_mem // pool.cpus,
        max_nodes=4 * pool.max_workers + 100,  # with the spares, and nodes that are leaving
        settings=os.environ["POOL_SETTINGS"],
    )
    (HOME / "slurm.conf").write_text(conf)
    # slurmd always loads a plugin for cgroups. This one does nothing unless it's used, while the other needs systemd.
    (HOME / "cgroup.conf").write_text("CgroupPlugin=cgroup/v1\n")
    folder = os.environ["POOL_FOLDER"] or HOME / "sandbox"
    (HOME / "cli_filter.lua").write_text(CLI_FILTER.format(sandbox=Path.cwd(), folder=folder))
    # Slurm needs a device for each GPU. It only counts them, since the task can open no GPUs but its own.
    for n in range(pool.gpus):
        (HOME / f"gpu{n}").symlink_to(os.devnull)
    (HOME / "gres.conf").write_text("".join(f"Name=gpu File={HOME}/gpu{n}\n" for n in range(pool.gpus)))


def _start_munge() -> "subprocess.Popen[bytes]":
    key = Path("munge.key").resolve()
    if not 32 <= key.stat().st_size <= 1024:
        raise SystemExit("the secret slurm-munge-key must have 32 to 1024 bytes")
    files = [f"--{name}={HOME}/munge.{name}" for name in ("socket", "pid-file", "seed-file")]
    # Without --force, munged refuses because of the permissions of folders that only this task can see.
    munged = spawn("munged", "--foreground", "--force", f"--key-file={key}", *files)
    while munged.poll() is None and not (HOME / "munge.socket").exists():
        time.sleep(0.02)
    return munged
