"""Gives a scheduler large events faster than it handles them, twice, and prints how many it got."""

import sys
import threading

from mezzo_framework import Framework, info

DATA = "A" * (2 << 20)
STATUS = {"task_id": {"value": "t"}, "state": "TASK_RUNNING", "uuid": "id"}
LARGE = {
    "message": {"type": "MESSAGE", "message": {"data": DATA}},
    "update": {"type": "UPDATE", "update": {"status": {**STATUS, "data": DATA}}},
    "parts": {"type": "UPDATE", "update": {"status": {**STATUS, "data": "", "container_status": {"network_infos": [{}] * 16000}}}},
    "groups": {"type": "UPDATE", "update": {"status": {**STATUS, "data": "", "container_status": {"network_infos": [{"groups": ["ab"] * 16000}]}}}},
}[sys.argv[1]]
busy, sent = threading.Semaphore(0), threading.Semaphore(0)


class Master:
    """Stands in for both Masters and Subscription."""

    def subscribe(self, call):
        return self

    def events(self):
        yield {"type": "SUBSCRIBED", "subscribed": {"framework_id": {"value": "f"}}}
        for _ in range(2):
            yield {"type": "RESCIND"}
            busy.acquire()
            yield from [LARGE] * 20
            yield {"type": "UPDATE", "update": {"status": STATUS}}
            sent.release()
        raise ConnectionError("the event stream ended")

    def call(self, *_):
        pass

    interrupt = close = call


class Slow(Framework):
    large = small = 0

    def on_event(self, event):
        if event["type"] == "RESCIND":
            busy.release()
            sent.acquire()
        else:
            self.large += 1

    def on_update(self, status):
        self.large += "data" in status
        self.small += "data" not in status

    def on_disconnected(self, error):
        print(self.large, "large,", self.small, "small")
        self.stop()


Slow(info("slow", user="nobody"), Master()).run()
