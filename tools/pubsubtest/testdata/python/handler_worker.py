"""A member of tools/handlertest that uses the official client, like the Go program in tools/pubsubtest/worker."""

import contextlib
import itertools
import json
import os
import queue
import random
import re
import signal
import sys
import threading
import time
from functools import cache, partial

from google.cloud import pubsub_v1

calls = itertools.count(1)
output = threading.Lock()
asking = {}  # a queue for each call that has asked the test


def report(settings, **event):
    """Prints an event with its time."""
    with output:
        print(json.dumps({**event, "name": settings.get("Name"), "at": time.time_ns() // 1_000_000}))


def does_job(settings, call, payload):
    """Asks the test or follows the script, and returns whether the job has succeeded."""
    if settings["Asks"]:
        answer = asking[call] = queue.SimpleQueue()
        report(settings, event="ask", call=call)
        result = answer.get()
        return not result["Error"] and not result["DelayMs"]
    if payload.endswith(":bad"):
        return False
    time.sleep(settings["DelayMs"] / 1000)
    return random.randrange(100) >= settings["NackPercent"]


def handle(settings, message):
    """The application's handler."""
    call = next(calls)
    payload = message.data.decode()
    report(settings, event="start", call=call, key=message.ordering_key, payload=payload)
    if not does_job(settings, call, payload):
        report(settings, event="end", call=call, result="failed")
        message.nack()
        return
    report(settings, event="end", call=call, result="succeeded")
    if settings["ExactlyOnce"]:
        message.ack_with_response().add_done_callback(partial(confirm, settings, call, payload))
    else:
        message.ack()


def confirm(settings, call, payload, future):
    """Reports an ack that the broker has confirmed."""
    if future.exception() is None:
        report(settings, event="confirmed", call=call, payload=payload)


def consume(client, settings, signals):
    """Runs a subscriber until the next signal, and returns that signal and the subscriber's error."""
    lease = settings["LeaseMs"] // 1000
    stream = client.subscribe(
        f"projects/{settings['Topic']}/subscriptions/{settings['Subscription']}",
        partial(handle, settings),
        flow_control=pubsub_v1.types.FlowControl(
            min_duration_per_lease_extension=lease, max_duration_per_lease_extension=lease
        ),
        await_callbacks_on_shutdown=True,
    )
    report(settings, event="subscribed")
    received = None
    while received is None and not stream.done():
        with contextlib.suppress(queue.Empty):
            received = signals.get(timeout=1)
    stream.cancel()
    return received, stream.exception()


@cache
def connect(endpoint):
    """Returns the client for a node of this machine."""
    if not re.fullmatch(r"127\.0\.0\.1:\d+", endpoint) or os.environ.get("NO_GCE_CHECK") != "true":
        sys.exit("the server must be 127.0.0.1:PORT, and NO_GCE_CHECK must be true")
    os.environ["PUBSUB_EMULATOR_HOST"] = endpoint
    return pubsub_v1.SubscriberClient()


def work(client, settings, signals):
    """Consumes until SIGTERM."""
    report(settings, event="ready")
    received = signals.get() if settings["Form"] == "service" else signal.SIGUSR1
    error = None
    while received == signal.SIGUSR1 and error is None:
        received, error = consume(client, settings, signals)
    report(settings, event="exit", result=str(error or ""))


def host():
    """Runs workers that ask the test, each in a thread."""
    report({}, event="pong")
    signals = {}
    for line in sys.stdin:
        match json.loads(line):
            case {"Verb": "stop", "Name": name}:
                signals[name].put(signal.SIGTERM)
            case {"Verb": "result", "Call": call} as result:
                asking.pop(call).put(result)
            case {"Name": name, "Servers": [endpoint]} as settings:
                signals[name] = queue.SimpleQueue()
                threading.Thread(target=work, args=(connect(endpoint), settings, signals[name]), daemon=True).start()


def main():
    """Runs one scripted worker, unless the first line is a ping."""
    settings = json.loads(sys.stdin.readline())
    if "Verb" in settings:
        host()
        return
    signals = queue.SimpleQueue()
    for number in (signal.SIGTERM, signal.SIGUSR1):
        signal.signal(number, lambda received, _: signals.put(received))
    work(connect(settings["Servers"][0]), settings, signals)


if __name__ == "__main__":
    main()
