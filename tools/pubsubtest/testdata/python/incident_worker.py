"""Consumes for tools/incidenttest with the official client's default settings, and posts each message to its handler.

It answers each line of its input with "ok": "start SUBSCRIPTION URL ...", "stop SUBSCRIPTION" or "ping".
"""

import http.client
import os
import re
import sys
import threading
from functools import partial
from urllib.parse import urlsplit

from google.cloud import pubsub_v1

thread = threading.local()


def handle(url, message):
    """Acks or nacks the message as the handler says."""
    if not hasattr(thread, "connection"):  # each stream has its own threads
        thread.connection = http.client.HTTPConnection(urlsplit(url).netloc)
    try:
        thread.connection.request("POST", "/", message.data)
        response = thread.connection.getresponse()
        response.read()
    except OSError, http.client.HTTPException:
        thread.connection.close()
        message.nack()
        return
    if response.status == http.HTTPStatus.OK:
        message.ack()
    else:
        message.nack()


def main():
    """Follows the commands."""
    endpoint = os.environ.get("PUBSUB_EMULATOR_HOST", "")
    if not re.fullmatch(r"127\.0\.0\.1:\d+", endpoint) or os.environ.get("NO_GCE_CHECK") != "true":
        sys.exit("PUBSUB_EMULATOR_HOST must be 127.0.0.1:PORT, and NO_GCE_CHECK must be true")

    subscriber = pubsub_v1.SubscriberClient()
    streams = {}
    for line in sys.stdin:
        match line.split():
            case ["start", name, url, *_]:
                streams[name] = subscriber.subscribe(name, partial(handle, url))
            case ["stop", name]:
                stream = streams.pop(name)
                stream.cancel()
                stream.result()
        print("ok")


if __name__ == "__main__":
    main()
