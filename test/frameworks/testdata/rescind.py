"""Rescinds offers while a scheduler is busy with the first ones, and prints what it got."""

import threading

from mezzo_framework import Framework, info

busy, sent = threading.Event(), threading.Event()


class Master:
    """Stands in for both Masters and Subscription."""

    def subscribe(self, call):
        return self

    def events(self):
        yield {"type": "SUBSCRIBED", "subscribed": {"framework_id": {"value": "f"}}}
        for ids in "ab", "cd", "ef":
            yield {"type": "OFFERS", "offers": {"offers": [{"id": {"value": id}} for id in ids]}}
        busy.wait()
        for id in "acde":
            yield {"type": "RESCIND", "rescind": {"offer_id": {"value": id}}}
        sent.set()
        raise ConnectionError("the event stream ended")

    def call(self, *_):
        pass

    interrupt = close = call


class Slow(Framework):
    def on_offers(self, offers):
        print("offers", *(offer["id"]["value"] for offer in offers))
        busy.set()
        sent.wait()

    def on_event(self, event):
        print("rescind", event["rescind"]["offer_id"]["value"])

    def on_disconnected(self, error):
        self.stop()


Slow(info("slow", user="nobody"), Master()).run()
