"""Drives the lite topics of rocketmq-python-client; see run.py."""
import importlib
import os
import sys
import threading
import time
from types import SimpleNamespace
from typing import Any

mq: Any = importlib.import_module("rocketmq")
# The client would look up its own address by connecting a UDP socket to a public one.
importlib.import_module("rocketmq.v5.util.misc").Misc._Misc__LOCAL_IP = "127.0.0.1"
TLS = "APP_USER" in os.environ  # The cluster is that of tests/lib/recommended.py.
USER = [os.environ["APP_USER"], os.environ["APP_PASSWORD"]] if TLS else []
CONFIG = mq.ClientConfiguration(sys.argv[1], mq.Credentials(*USER), request_timeout=int(sys.argv[2]))
consumers: dict[str, Any] = {}


def report(name: str, text: str) -> None:
    os.write(1, f"@ {name} {text}\n".encode())


def succeeds(name: str, message: Any) -> bool:
    report(name, f"{message.lite_topic}:{message.body.decode()}")
    return bool(message.body != b"poison")


def poll(name: str) -> None:
    while True:
        try:
            for message in consumers[name].receive(1, 10) or []:
                if succeeds(name, message):
                    consumers[name].ack(message)
                else:
                    consumers[name].change_invisible_duration(message, 1)
        except Exception as error:
            print(error, file=sys.stderr)
            time.sleep(0.5)


def consume(verb: str, name: str, parent: str, group: str) -> None:
    def listener(message: Any) -> Any:
        return mq.ConsumeResult.SUCCESS if succeeds(name, message) else mq.ConsumeResult.FAILURE

    if verb == "push":
        consumers[name] = mq.LitePushConsumer(CONFIG, group, parent, SimpleNamespace(consume=listener), tls_enable=TLS)
    else:
        consumers[name] = mq.LiteSimpleConsumer(
            client_configuration=CONFIG, consumer_group=group, bind_topic=parent, await_duration=10, tls_enable=TLS)
    consumers[name].startup()
    if verb == "simple":
        threading.Thread(target=poll, args=(name,)).start()


def main() -> None:
    producer = mq.Producer(CONFIG, [], tls_enable=TLS)
    producer.startup()
    for verb, *words in map(str.split, sys.stdin):
        try:
            if verb == "send":
                message = mq.Message()
                message.topic, message.lite_topic, message.body = words[0], words[1], words[2].encode()
                producer.send(message)
            elif verb in ("push", "simple"):
                consume(verb, *words)
            else:
                getattr(consumers[words[0]], f"{verb}_lite")(words[1])
            report("done", "")
        except Exception as error:
            report("failed", repr(str(error)))


try:
    main()
except Exception as error:
    print(error, file=sys.stderr)
os._exit(1)
