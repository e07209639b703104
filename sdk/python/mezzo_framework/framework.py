"""Keeps a framework subscribed, sends its calls, and hands it its events."""

import contextlib
import copy
import json
import logging
import queue
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from functools import partial

from .masters import BROKEN, Masters, StatusError, Subscription
from .message import Message, Offer, tasks_of
from .tracker import Tracker

_log = logging.getLogger(__package__)

_TICK = 0.25  # seconds between attempts, and between looks for questions that are due
_FLUSH_SECONDS = 3
_MAX_UNREAD = 16 << 20  # bytes of droppable events that wait for a handler; nothing else slows down an executor
_EVENT_OVERHEAD = 2 << 10  # about how much memory an empty message takes
_OBJECT_OVERHEAD = 128  # about how much memory a decoded object takes, even if it's just {} in JSON
_SMALL_UPDATE = 4 << 10  # up to this size an update is always kept, because its agent takes seconds to repeat it
# Only the text tells a subscription that the master doesn't know from an invalid call.
_DISOWNED = ("Framework cannot be found", "Framework is not subscribed", "The stream ID")


class RefusedError(Exception):
    """The master has rejected or removed the framework, or another scheduler has taken it over."""


def _droppable_size(event: Message) -> int:
    """Return the size of an event that may be dropped to save memory, and 0 for any other.

    Mesos doesn't promise to deliver messages, and it repeats an update that has a UUID until that is acknowledged.
    """
    status = event.get("update", {}).get("status", {})
    if "message" not in event and "uuid" not in status:
        return 0
    text = json.dumps(event)
    networks = status.get("container_status", {}).get("network_infos", [])
    groups = sum(len(n.get("groups", [])) for n in networks)  # strings, so counting braces misses them
    size = len(text) + _OBJECT_OVERHEAD * (text.count("{") + groups)
    return size + _EVENT_OVERHEAD if "message" in event or size > _SMALL_UPDATE else 0


class Framework:
    """A scheduler's connection to a cluster. Override the on_ methods: run calls them one at a time.

    Calls don't block, and work from any thread. They wait until there is a subscription, and are sent in order. Every
    launch leads to an update, even if the call was lost. A task's end comes once, as long as you don't reuse task IDs.

    An update is acknowledged when its handler returns. With explicit_acknowledgements, it's repeated until you call
    acknowledge. masters defaults to Masters.from_environment().
    """

    def __init__(self, info: Message, masters: Masters | None = None, *, explicit_acknowledgements: bool = False):
        self.__masters = masters or Masters.from_environment()
        self.__explicit = explicit_acknowledgements
        self.__subscribe: Message = {"framework_info": copy.deepcopy(info)}
        self.__changed = threading.Condition()  # guards the calls, the tracker and what is unread
        self.__calls: deque[Message] = deque()
        self.__tracker = Tracker()
        self.__inbox: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
        self.__unread = 0
        self.__unread_offers: dict[str, Message] = {}  # by ID; the inbox has only the IDs, so rescinded offers don't pile up
        self.__request: list[Message] = []  # the master forgets it when a subscription ends
        self.__stopped = False
        self.__subscriptions = 0

    def on_subscribed(self, subscribed: Message) -> None:
        """Called for each subscription. Earlier offers are no longer valid."""

    def on_disconnected(self, error: Exception) -> None:
        """Called once when the master is lost, or can't be reached at the start. run keeps trying."""
        _log.warning("not connected to a master; trying again: %s", error)

    def on_offers(self, offers: list[Message]) -> None:
        """Call on_offer for each offer, and answer it. Override this to keep offers for later."""
        for offer in map(Offer, offers):
            self.on_offer(offer)
            self.accept([offer["id"]], offer.operations, offer.refuse)

    def on_offer(self, offer: Offer) -> None:
        """Called for each offer. What it doesn't use is declined."""

    def on_update(self, status: Message) -> None:
        """Called for each status update of a task."""

    def on_operation(self, status: Message) -> None:
        """Called for each status update of an operation that has an ID."""

    def on_event(self, event: Message) -> None:
        """Called for other events, such as RESCIND, MESSAGE and FAILURE."""

    def on_rejected(self, call: Message, error: StatusError) -> None:
        """Called for a call that the master didn't take. The tasks and operations of an ACCEPT also get an update."""
        _log.error("%s rejected: %s", call["type"], error)

    @property
    def id(self) -> str:
        """The framework's ID. It's empty until a new framework has subscribed."""
        return self.__subscribe["framework_info"].get("id", {}).get("value", "")

    def send(self, kind: str, **fields: object) -> None:
        """Make any call but SUBSCRIBE, as in send("SHUTDOWN", executor_id=..., agent_id=...)."""
        call: Message = {"type": kind}
        if kind != "TEARDOWN":  # the copy makes mistakes fail here, and not in another thread
            call[kind.lower()] = json.loads(json.dumps(fields))
        with self.__changed:
            self.__tracker.sent(call)
            self.__calls.append(call)
            self.__changed.notify_all()

    def accept(self, offer_ids: list[Message], operations: Iterable[Message] = (), refuse: float = 5) -> None:
        """Apply operations to offers of one agent, or decline offers. The rest isn't offered for refuse seconds."""
        if operations := list(operations):
            self.send("ACCEPT", offer_ids=offer_ids, operations=operations, filters={"refuse_seconds": refuse})
        else:
            self.send("DECLINE", offer_ids=offer_ids, filters={"refuse_seconds": refuse})

    def kill(self, task_id: str) -> None:
        """Kill a task. The call is repeated until the task has ended."""
        self.send("KILL", task_id={"value": task_id})

    def track(self, task_id: str, agent_id: str = "") -> None:
        """Ask for an update about a task until there is one. Call it for the tasks of an earlier scheduler."""
        with self.__changed:
            self.__tracker.doubt(("task", task_id), {"value": agent_id} if agent_id else None, 0).state = ""

    def acknowledge(self, status: Message) -> None:
        """Acknowledge an update of a task or an operation, if it needs that."""
        ids = {k: status[k] for k in ("agent_id", "task_id", "operation_id", "resource_provider_id") if k in status}
        if "uuid" in status and "task_id" in status:
            self.send("ACKNOWLEDGE", uuid=status["uuid"], **ids)
        elif "uuid" in status:
            self.send("ACKNOWLEDGE_OPERATION_STATUS", uuid=status["uuid"]["value"], **ids)

    def request(self, *tasks: Message) -> None:
        """Say what the framework is waiting for, so that smaller tasks of others can't starve it.

        Each entry has the "resources" of one task, and may have an "agent_id". The request replaces the earlier one,
        and also holds for later subscriptions. Call it without entries once the tasks are launched. Mesos ignores it.
        """
        entries = [{k: t[k] for k in ("resources", "agent_id") if k in t} for t in tasks]
        with self.__changed:
            self.send("REQUEST", requests=entries)
            self.__request = copy.deepcopy(entries)

    def suppress(self, *roles: str) -> None:
        """Stop offers for some roles, or for all. Call it when there is nothing to launch."""
        self.send("SUPPRESS", roles=roles)

    def revive(self, *roles: str) -> None:
        """Undo suppress, and have what was declined offered again."""
        self.send("REVIVE", roles=roles)

    def teardown(self) -> None:
        """Remove the framework and kill its tasks. run returns when the master has the call."""
        self.send("TEARDOWN")

    def stop(self) -> None:
        """Make run send the waiting calls and return. The tasks keep running for the failover timeout."""
        self.__stopped = True
        self.__inbox.put(lambda: None)

    def run(self) -> None:
        """Subscribe and handle events until teardown or stop, and subscribe again whenever the master is lost.

        Raises RefusedError, what a handler raises, and lasting errors of the first subscription, such as StatusError.
        """
        reported, pause = -1, _TICK
        while not self.__stopped:
            call = {"type": "SUBSCRIBE", "subscribe": self.__subscribe}
            try:
                stream = self.__masters.subscribe({**call, "framework_id": {"value": self.id}} if self.id else call)
            except (StatusError, OSError) as e:
                if not self.__subscriptions and not isinstance(e, ConnectionError):
                    raise
                error: Exception = e
            else:
                error = self.__serve(stream)
            refused = isinstance(error, RefusedError)
            if self.__stopped or refused and self.__subscriptions and self.__leaving():
                return  # the answer to TEARDOWN can get lost
            if refused:
                raise error
            if reported != self.__subscriptions:
                reported, pause = self.__subscriptions, _TICK
                self.on_disconnected(error)
            time.sleep(pause)
            pause = min(2 * pause, 1)

    def __leaving(self) -> bool:
        return {"type": "TEARDOWN"} in self.__calls.copy()

    def __serve(self, stream: Subscription) -> Exception:
        """Handle the events of a subscription, and return why it has ended."""
        ended, errors = threading.Event(), []
        sender = threading.Thread(target=self.__send_calls, args=(stream, ended), daemon=True)

        def receive() -> None:  # in a thread, because masters hang up on slow readers
            try:
                for event in stream.events():
                    if "error" in event:
                        raise RefusedError(event["error"]["message"])
                    if "subscribed" in event:
                        self.__resume(event["subscribed"]["framework_id"])
                        sender.start()
                    self.__enqueue(event)
            except Exception as e:
                errors.append(e)
                if self.__leaving():  # the master closes the stream before it answers TEARDOWN
                    ended.wait(_FLUSH_SECONDS)
                ended.set()

        receiver = threading.Thread(target=receive, daemon=True)
        receiver.start()
        try:
            self.__dispatch(ended)
        finally:
            with self.__changed:
                self.__changed.wait_for(lambda: ended.is_set() or not self.__calls, _FLUSH_SECONDS)
                ended.set()
                self.__changed.notify_all()
            stream.interrupt()
            receiver.join()
            if sender.ident:
                sender.join()
            stream.close()
        return errors[0]

    def __enqueue(self, event: Message) -> None:
        size = _droppable_size(event)
        with self.__changed:
            if size and self.__unread >= _MAX_UNREAD:
                return
            if "rescind" in event and self.__unread_offers.pop(event["rescind"]["offer_id"]["value"], None):
                return
            if "offers" in event:
                offers = {offer["id"]["value"]: offer for offer in event["offers"].get("offers", [])}
                self.__unread_offers.update(offers)
                self.__inbox.put(partial(self.__handle_offers, list(offers)))
                return
            self.__unread += size
        self.__inbox.put(partial(self.__handle, event, size))

    def __resume(self, framework_id: Message) -> None:
        with self.__changed:
            if self.id:
                self.__tracker.doubt_all()
                self.send("RECONCILE")
            self.__subscribe["framework_info"]["id"] = framework_id
            self.__subscriptions += 1
            if self.__request:
                self.send("REQUEST", requests=self.__request)

    def __dispatch(self, ended: threading.Event) -> None:
        asked = time.monotonic()
        while not self.__stopped and not (ended.is_set() and self.__inbox.empty()):
            work = None
            with contextlib.suppress(queue.Empty):
                work = self.__inbox.get(timeout=_TICK)
            if work:
                work()
            if time.monotonic() - asked >= _TICK and len(self.__calls) < 1000:  # don't pile up what can't be sent
                asked = time.monotonic()
                with self.__changed:
                    self.__calls.extend(self.__tracker.questions())
                    self.__changed.notify_all()

    def __handle_offers(self, ids: list[str]) -> None:
        with self.__changed:
            offers = [self.__unread_offers.pop(id) for id in ids if id in self.__unread_offers]
        if offers:
            self.on_offers(offers)

    def __handle(self, event: Message, size: int) -> None:
        with self.__changed:
            self.__unread -= size
        match event.get("type"):
            case "SUBSCRIBED":
                self.on_subscribed(event["subscribed"])
            case "UPDATE" | "UPDATE_OPERATION_STATUS" as kind:
                self.__update(event[kind.lower()]["status"])
            case kind if kind != "HEARTBEAT":
                self.on_event(event)

    def __update(self, status: Message) -> None:
        with self.__changed:
            news = self.__tracker.updated(status)
        if news or self.__explicit and "uuid" in status:
            (self.on_update if "task_id" in status else self.on_operation)(status)
        if not self.__explicit:
            self.acknowledge(status)

    def __send_calls(self, stream: Subscription, ended: threading.Event) -> None:
        while True:
            with self.__changed:
                self.__changed.notify_all()
                self.__changed.wait_for(lambda: self.__calls or ended.is_set())
            if ended.is_set():
                return
            if self.__attempt(stream, ended, self.__calls[0]):
                self.__calls.popleft()
            else:
                ended.wait(_TICK)

    def __attempt(self, stream: Subscription, ended: threading.Event, call: Message) -> bool:
        """Send a call, and report whether that settles it."""
        call.get("update_framework", {}).get("framework_info", {}).setdefault("id", {"value": self.id})
        try:
            stream.call({**call, "framework_id": {"value": self.id}})
        except BROKEN:
            # The master would answer a second ACCEPT with TASK_DROPPED for tasks that run. Reconciliation will tell.
            if call["type"] not in ("ACCEPT", "MESSAGE"):
                return False
        except StatusError as e:
            if e.status == 307 or e.text.startswith(_DISOWNED):
                ended.wait(2)  # for the ERROR event, if another scheduler has taken over
                stream.interrupt()
                return False
            # Kills must not wait behind an ACCEPT while the authorizer is down. A token may be renewed.
            if (e.temporary or e.status == 401) and not ("accept" in call and e.status == 503):
                return False
            self.__inbox.put(partial(self.__reject, call, e))
        else:
            self.__remember(call)
            if call["type"] == "TEARDOWN":
                ended.set()
                self.stop()
            return True
        if "accept" in call:
            self.accept(call["accept"].get("offer_ids", []), refuse=1)
        return True

    def __remember(self, call: Message) -> None:
        """Apply a call that the master has taken to the next subscription."""
        self.__subscribe = s = call.get("update_framework", self.__subscribe)
        if (kind := call["type"].lower()) in ("suppress", "revive"):
            every = s["framework_info"].get("roles", [s["framework_info"].get("role", "*")])
            named, before = set(call[kind].get("roles") or every) & set(every), set(s.get("suppressed_roles", []))
            s["suppressed_roles"] = sorted(before | named if kind == "suppress" else before - named)

    def __reject(self, call: Message, error: StatusError) -> None:
        self.on_rejected(call, error)
        state = "DROPPED" if error.temporary else "ERROR"
        for operation in call.get("accept", {}).get("operations", []):
            for t in tasks_of(operation):
                ids = {"task_id": t["task_id"], "agent_id": t["agent_id"]}
                self.__update({**ids, "state": f"TASK_{state}", "message": str(error)})
            if "id" in operation:
                self.__update({"operation_id": operation["id"], "state": f"OPERATION_{state}", "message": str(error)})
