"""What a member of the team red does with Dask. dask_test.go runs the function that the first argument names."""

import asyncio
import inspect
import os
import signal
import socket
import ssl
import subprocess
import sys
import time
from collections.abc import Callable
from unittest import mock

import dask.array
import distributed.utils
from distributed import Client, Event, get_worker
from mezzo_framework import jobs
from mezzo_framework.dask import MezzoCluster
from mezzo_framework.workers import State, Workers

CPUS = len(os.sched_getaffinity(0))  # of each of the two machines
SMALL = {"cores": CPUS / 2, "memory": "600MiB", "scheduler_cores": CPUS / 4, "worker_options": {"nthreads": 1}}


def shell(line: str) -> None:
    os.write(3, line.encode() + b"\n")
    assert os.read(4, 1), f"failed: {line}"


def until(what: str, condition: Callable[[], object]) -> None:
    began = time.monotonic()
    while not condition():
        if time.monotonic() - began > 120:
            shell("as red-dev job status -o wide")
            raise TimeoutError(f"never: {what}")
        time.sleep(0.3)
    print(f"{time.monotonic() - began:5.1f}s until {what}")


def refused(text: str, call: Callable[[], object]) -> None:
    try:
        call()
    except (ValueError, TypeError, RuntimeError) as e:
        print("refused:", e)
        assert text in str(e), f"want {text!r}"
    else:
        raise AssertionError(f"no error with {text!r}")


def dispatches(cluster: MezzoCluster) -> dict:
    return {w.id: w for w in Workers(jobs.Client(), f"{cluster.name}/worker").list()}


def joined(client: Client) -> dict[str, str]:
    return {w["name"]: address for address, w in client.scheduler_info(n_workers=-1)["workers"].items()}


def said(cluster: MezzoCluster) -> str:
    return cluster.get_logs(scheduler=False, workers=False)["Cluster"]


def no_tasks() -> bool:
    return subprocess.run(["pgrep", "-f", r"/dask_node\.py"], capture_output=True).returncode == 1


def await_nothing_left() -> None:
    mezzo = jobs.Client()
    until("nothing is left", lambda: no_tasks() and not mezzo.jobs() and not mezzo.call("GET", "/v1/secrets"))


def held(name: str) -> str:
    Event(name).wait()
    return get_worker().name


def routes_asked_for() -> str:
    """Dask remembers for which hosts this process has looked up its own address."""
    return str(list(inspect.getclosurevars(distributed.utils._get_ip).nonlocals["cache"]))


def adapting() -> None:
    with MezzoCluster(cores=1, memory="700MiB", env={"GREETING": "hello"}) as cluster, Client(cluster) as client:
        assert not dispatches(cluster)
        cluster.adapt(maximum_cores=2)
        naps = client.map(lambda n: time.sleep(1) or (n, get_worker().name), range(60))
        until("there are two workers", lambda: len(joined(client)) == 2)
        for worker in client.scheduler_info()["workers"].values():
            assert (worker["nthreads"], worker["memory_limit"]) == (1, 700 << 20), worker
        assert dask.array.arange(1_000_000, chunks=50_000).sum().compute() == 499_999_500_000
        assert client.submit(os.getenv, "GREETING").result() == "hello"
        for path in (client.run_on_scheduler(lambda: sys.path), *client.run(lambda: sys.path).values()):
            assert not [folder for folder in path if folder.startswith("/tmp/dask")], path  # other teams write there
        asked = [routes_asked_for(), client.run_on_scheduler(routes_asked_for)]
        asked += [*client.run(routes_asked_for).values(), *client.run(routes_asked_for, nanny=True).values()]
        assert "8.8.8.8" not in str(asked) and "10." in asked[-1], asked
        numbers, names = zip(*client.gather(naps), strict=True)
        assert numbers == tuple(range(60)) and len(set(names)) == 2, names
        del naps
        until("no worker is left", lambda: not dispatches(cluster))
        strangers_are_refused(cluster)
    await_nothing_left()


def through_master() -> None:
    shell("iptables -A OUTPUT -p tcp -m multiport ! --dports 5050,5055 -d 10.7.0.0/24 -j DROP")
    with MezzoCluster(1, **SMALL) as cluster, Client(cluster) as client:
        assert cluster.scheduler_address.startswith("tls://127.0.0.1:"), cluster.scheduler_address
        assert client.submit(sum, [1, 2]).result() == 3
    assert subprocess.run(["pgrep", "-f", "^mezzo forward"]).returncode == 1

    # Without the mezzo command, there is no way to the scheduler, which then ends for lack of heartbeats.
    with mock.patch.dict(os.environ, PATH="/absent"):
        refused("can't reach it at 10.7.0.", lambda: MezzoCluster(death_timeout="15s", **SMALL))


def strangers_are_refused(cluster: MezzoCluster) -> None:
    host, port = cluster.scheduler_address.removeprefix("tls://").split(":")
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection((host, int(port)), timeout=30) as plain:
        try:
            greeting = context.wrap_socket(plain).recv(1)
        except (ssl.SSLError, ConnectionError):
            greeting = b""
    assert not greeting, "the scheduler talks to a client without a certificate"


def bad_input() -> None:
    refused("give it a unit", lambda: MezzoCluster(memory=4))
    refused("cores must be above 0", lambda: MezzoCluster(cores=0))
    refused("walltime", lambda: MezzoCluster(walltime="1h"))
    refused("whole number", lambda: MezzoCluster(-1))
    refused("blue", lambda: MezzoCluster(team="blue"))
    refused("colour", lambda: MezzoCluster(task_options={"colour": "red"}))
    refused("absent", lambda: MezzoCluster(image="absent"))
    refused("cpus", lambda: MezzoCluster(scheduler_cores=CPUS + 1, start_timeout=5))
    refused("mezzo logs", lambda: MezzoCluster(image="box"))
    until("only the last head is kept", lambda: len(jobs.Client().jobs()) == 1)
    shell(f"as red-dev logs --both {jobs.Client().jobs()[0]['name']} 2>&1 | grep 'python3: not found'")


def in_image() -> None:
    """The image has only busybox, and gets Python from volumes. This also uses the asynchronous interface."""
    shell("""printf 'team "red" {\\n members = ["red-dev"]\\n host_paths = ["/usr"]\\n}\\n' >red.hcl""")
    shell("as admin team apply --yes red.hcl; sleep 3")
    folders = {"/usr": "/usr", "/usr/local": "/usr/local", "/lib": "/usr/lib", "/lib64": "/usr/lib64"}
    volumes = [{"path": to, "host_path": at, "read_only": True} for to, at in folders.items() if os.path.isdir(at)]

    async def use() -> None:
        options = {"image": "box", "task_options": {"volume": volumes}, "job_script_prologue": ["export A=b"]}
        async with MezzoCluster(2, asynchronous=True, **SMALL, **options) as cluster:
            async with Client(cluster, asynchronous=True) as client:
                await client.wait_for_workers(2, timeout=120)
                assert await client.submit(lambda: (os.path.exists("/var/lib/home"), os.getenv("A"))) == (False, "b")
                data = await client.scatter(list(range(10)))
                await cluster.scale(1)
                while len(await client.nthreads()) > 1:
                    await asyncio.sleep(0.3)
                assert await client.submit(sum, data) == 45

    asyncio.run(use())
    await_nothing_left()


def borrowing() -> None:
    """The head has an eighth of the cluster. Three workers borrow a quarter each."""
    shell(f"as admin quota set blue --guarantee cpus:{CPUS * 7 / 4} --lend cpus:{CPUS * 7 / 4} --notice 30s")
    with MezzoCluster(3, **SMALL) as cluster, Client(cluster) as client:
        client.wait_for_workers(3, timeout=120)
        assert all(w.borrowing for w in dispatches(cluster).values())
        addresses = joined(client)
        # Scattered data can't be computed again, so it survives only if its worker hands it over.
        data = [client.scatter(name, workers=[address]) for name, address in addresses.items()]
        busy = [client.submit(held, "go", workers=[n], allow_other_workers=True, key=n) for n in ("w2", "w3")]
        until("only w1 is idle", lambda: [w.id for w in dispatches(cluster).values() if w.idle] == ["w1"])
        claim("first")
        assert set(joined(client)) == {"w2", "w3"}, joined(client)
        claim("second")
        (last,) = joined(client)
        Event("go").set()
        assert client.gather(busy) == [last, last]
        assert client.gather(data) == list(addresses)
        shell("as blue-dev job stop first second")
        until("the workers are back", lambda: set(joined(client)) == {"w1", "w2", "w3"})
    await_nothing_left()


def claim(name: str) -> None:
    """Lets blue take back the room of one worker."""
    spec = f'job "{name}" {{\\n task {{\\n command = "sleep 1000"\\n cpus = {CPUS / 2}\\n }}\\n}}\\n'
    shell(f"printf '{spec}' | as blue-dev job run -")


def faults() -> None:
    shell(f"as admin quota set red --limit cpus:{CPUS * 3 / 4}")
    with MezzoCluster(2, **SMALL, death_timeout=15) as cluster, Client(cluster) as client:
        until("the quota is named", lambda: "quota limit" in said(cluster))
        client.wait_for_workers(1, timeout=120)
        assert sorted(w.state for w in dispatches(cluster).values()) == [State.RUNNING, State.WAITING]
        cluster.scale(1)
        until("the waiting worker is withdrawn", lambda: len(dispatches(cluster)) == 1)

        before = joined(client)
        task = client.submit(held, "go")
        until("the task runs", lambda: any(client.processing().values()))
        client.run(lambda: os.system(f"(sleep 1; kill -KILL {os.getppid()}) &"))  # its nanny
        until("the worker is replaced", lambda: joined(client) and joined(client) != before)

        shell("on 1 sh -c 'kill -STOP $(cat /var/lib/machine/jobs.pid)'; sleep 20; restart jobs 1")
        Event("go").set()
        assert task.result(timeout=60) in joined(client)
        shell("as admin quota set red --limit cpus:1000")
        cluster.scale(cores=CPUS)
        client.wait_for_workers(2, timeout=120)

        client.restart()
        assert len(joined(client)) == 2
        pending = client.submit(time.sleep, 1000)
        client.run_on_scheduler(lambda: os.system(f"(sleep 1; kill -KILL {os.getpid()}) &"))
        until("the cluster is closed", lambda: cluster.status.name == "closed")
        assert "the scheduler has ended" in said(cluster) and pending.status == "cancelled", pending
        refused("is closed", lambda: cluster.scale(1))
        until("no task is left", no_tasks)


def killed_owner() -> None:
    owner = subprocess.run([sys.executable, __file__, "die"], check=False)
    assert owner.returncode == -signal.SIGKILL and not no_tasks()
    until("no task is left", no_tasks)
    until("the jobs have ended", lambda: not any(j.get("serving") or j.get("updated") for j in jobs.Client().jobs()))
    # The next cluster removes the rest. It's never closed, but its process exits normally.
    subprocess.run([sys.executable, "-c", "from mezzo_framework.dask import *; MezzoCluster(1)"], check=True)
    await_nothing_left()


def die() -> None:
    MezzoCluster(1, **SMALL, death_timeout=15).wait_for_workers(1, timeout=120)
    os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    globals()[sys.argv[1]]()
