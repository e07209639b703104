#!/usr/bin/env python3
"""A custom executor that uses only the executor API, in JSON, and Python's standard library.

It runs the data of each task as a line of shell, echoes messages, and survives restarts of its agent.
docs/frameworks.md#custom-executors says how to launch it.
"""

import base64
import contextlib
import http.client
import json
import os
import re
import signal
import socket
import subprocess
import sys
import threading
import time

TOKEN = os.environ.pop("MESOS_EXECUTOR_AUTHENTICATION_TOKEN", "")  # tasks must not inherit it
LOST = (OSError, http.client.HTTPException, ValueError)


def post(kind, body):
    """Sends a call and returns the response."""
    connection = http.client.HTTPConnection(os.environ["MESOS_AGENT_ENDPOINT"])
    if "MESOS_DOMAIN_SOCKET" in os.environ:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.connect(os.environ["MESOS_DOMAIN_SOCKET"])
    call = {
        "framework_id": {"value": os.environ["MESOS_FRAMEWORK_ID"]},
        "executor_id": {"value": os.environ["MESOS_EXECUTOR_ID"]},
        "type": kind,
        kind.lower(): body,
    }
    headers = {"Content-Type": "application/json", "Authorization": "Bearer " + TOKEN, "Connection": "close"}
    connection.request("POST", "/api/v1/executor", json.dumps(call), headers)
    response = connection.getresponse()
    if response.status > 202:
        raise OSError(f"{response.status}: {response.read().decode()}")
    return response


def send(kind, body):
    try:
        post(kind, body).close()
    except LOST as error:
        print(f"{kind}: {error}", file=sys.stderr)


def recovery_timeout():
    """Returns how many seconds to wait for the agent. It's 0 unless the framework uses checkpoints."""
    number, unit = re.match(r"([\d.]+)(\w+)", os.environ.get("MESOS_RECOVERY_TIMEOUT", "0secs")).groups()
    return float(number) * {"secs": 1, "mins": 60, "hrs": 3600, "days": 86400, "weeks": 604800}.get(unit, 0)


class Executor:
    def __init__(self):
        self.changed = threading.Condition()  # protects the rest
        self.running = {}  # processes by task ID
        self.killed = set()
        # The updates that the agent hasn't acknowledged, by UUID. Each task gets one at once, so there is no need
        # to keep unacknowledged tasks as well.
        self.updates = {}

    def run(self):
        lost = time.monotonic()
        while True:
            try:
                with self.changed:  # no new update can overtake the ones that are repeated
                    events = post("SUBSCRIBE", {"unacknowledged_updates": list(self.updates.values())})
                lost = None
                while True:
                    event = json.loads(events.read(int(events.readline())))
                    with self.changed:
                        self.handle(event["type"], event.get(event["type"].lower()))
            except LOST as error:
                lost = lost or time.monotonic()
                if time.monotonic() - lost >= recovery_timeout():
                    sys.exit(f"no agent: {error}")  # the container ends, and the tasks with it
                time.sleep(0.1)

    def handle(self, kind, body):
        if kind == "LAUNCH":
            self.launch(body["task"])
        elif kind == "LAUNCH_GROUP":
            for task in body["task_group"]["tasks"]:
                self.launch(task)
        elif kind == "KILL":
            self.kill(body["task_id"]["value"])
        elif kind == "ACKNOWLEDGED":
            self.updates.pop(body["uuid"], None)
        elif kind == "MESSAGE":
            send("MESSAGE", body)
        elif kind == "SHUTDOWN":
            for task_id in self.running:
                self.kill(task_id)
            self.changed.wait_for(lambda: not self.running)
            sys.exit()

    def launch(self, task):
        task_id = task["task_id"]["value"]
        process = subprocess.Popen(base64.b64decode(task.get("data", "")), shell=True, start_new_session=True)
        self.running[task_id] = process
        self.update(task_id, "TASK_RUNNING")
        threading.Thread(target=self.wait, args=(task_id, process), daemon=True).start()

    def wait(self, task_id, process):
        status = process.wait()
        with self.changed:
            del self.running[task_id]
            if task_id in self.killed:
                self.killed.remove(task_id)
                self.update(task_id, "TASK_KILLED")
            elif status != 0:
                self.update(task_id, "TASK_FAILED", f"exit status {status}")
            else:
                self.update(task_id, "TASK_FINISHED")
            self.changed.notify_all()

    def kill(self, task_id):
        if task_id in self.running:
            self.killed.add(task_id)
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.running[task_id].pid, signal.SIGKILL)

    def update(self, task_id, state, message=""):
        """Reports a task's state, now or with the next subscription."""
        uuid = base64.b64encode(os.urandom(16)).decode()
        status = {"task_id": {"value": task_id}, "state": state, "message": message, "source": "SOURCE_EXECUTOR"}
        self.updates[uuid] = {"status": {**status, "uuid": uuid}}
        send("UPDATE", self.updates[uuid])


if __name__ == "__main__":
    Executor().run()
