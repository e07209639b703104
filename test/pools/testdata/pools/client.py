"""Uses the client for the job API on a real cluster. The argument names the step."""

import os
import ssl
import sys
import time

from mezzo_framework.jobs import Client, Error
from mezzo_framework.login import Login
from mezzo_framework.workers import State, Workers

DEAD, ALIVE = "10.7.0.2:5055", "10.7.0.1:5055"


def until(condition):
    deadline = time.monotonic() + 90
    while not (result := condition()):
        assert time.monotonic() < deadline, "it never happened"
        time.sleep(0.2)
    return result


def refused(status, text, call):
    try:
        call()
    except Error as e:
        assert e.status == status and text in str(e), (e.status, e)
    else:
        raise AssertionError(f"no error; want {text!r}")


def job(name, command, cpus=0.1, **settings):
    task = {"command": command, "cpus": cpus, "mem": 32, "networks": ["cluster"]}
    return {"name": name, "type": "batch", "task": task, **settings}


def jobs():
    c = Client()
    assert c.run(job("a/once", "true"), job("long", "sleep 1000")) == {"a/once": 1, "long": 1}
    until(lambda: c.status("a/once")["runs"][-1]["phase"] == "succeeded")
    c.stop("long")
    assert c.status("long")["stopped"]
    c.stop("a/once", purge=True)
    until(lambda: [j["name"] for j in c.jobs()] == ["long"])
    refused(404, "no such?", lambda: c.status("no such?"))
    refused(400, "colour", lambda: c.run(job("bad", "true", colour="red")))
    refused(403, "blue", Client(team="blue").jobs)


def logins():
    good = Client().login
    tls, principal, secret = good.tls, good.principal, good.secret
    assert secret not in repr(good)
    assert Client(Login([DEAD, ALIVE], principal=principal, secret=secret, tls=tls), patience=0).jobs()
    refused(0, DEAD, Client(Login([DEAD], principal=principal, secret=secret, tls=tls), patience=1).jobs)
    refused(401, "MEZZO_SECRET_FILE", Client(Login([ALIVE], principal="stranger", secret="wrong", tls=tls)).jobs)
    refused(0, "MEZZO_CA_FILE", Client(Login([ALIVE], tls=ssl.create_default_context())).jobs)

    class Elsewhere(Login):  # as if the master's machine had no scheduler
        def first_schedulers(self):
            return ["https://" + DEAD]

    login = Elsewhere(masters=["10.7.0.2", "10.7.0.1"], principal=principal, secret=secret, tls=tls)
    assert Client(login, patience=0).jobs()


def workers():
    c = Client()
    parameters = [{"name": "RUN"}]
    c.run(job("worker", "$RUN", parameter=parameters), job("huge", "$RUN", cpus=500, parameter=parameters))
    w, huge = Workers(c, "worker"), Workers(c, "huge")
    for _ in range(2):
        w.start("n1", {"RUN": "sleep 1000"})
    w.start("n2", {"RUN": "true"})
    until(lambda: {n.id: n.state for n in w.list()} == {"n1": State.RUNNING, "n2": State.ENDED})
    w.mark_idle({"n1"})
    (n1,) = (n for n in w.list() if n.idle)
    assert n1.parameters == {"RUN": "sleep 1000"} and n1.address.startswith("10.") and not n1.borrowing, n1
    w.mark_idle([])
    assert not any(n.idle for n in w.list())
    refused(409, "another ID", lambda: w.start("n1", {"RUN": "true"}))
    refused(400, "RUN is missing", lambda: w.start("n3"))
    refused(400, "lowercase", lambda: w.start("N 3", {"RUN": "true"}))
    refused(404, "absent", Workers(c, "absent").list)

    huge.start("n1", {"RUN": "true"})
    until(lambda: [n for n in huge.list() if n.state == State.WAITING and "cpus" in n.message.lower()])
    for _ in range(2):
        for each, id in (w, "n1"), (w, "n2"), (huge, "n1"):
            each.stop(id)
        until(lambda: not w.list() + huge.list())


def head():
    w = Workers.from_environment()["worker"]
    w.start("n1", {"NODE": "one"})
    until(lambda: [n for n in w.list() if n.state == State.RUNNING])
    w.mark_idle({"n1"})
    assert w.list()[0].idle
    refused(403, "", lambda: w.client.run(job("other", "true")))
    for _ in range(2):
        w.stop("n1")
        until(lambda: not w.list())
    assert sys.modules["mezzo_framework"].__file__.startswith(os.environ["MESOS_SANDBOX"])


def names():
    print("jobs:", *sorted(j["name"] for j in Client().jobs()))


globals()[sys.argv[1]]()
