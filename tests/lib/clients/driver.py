"""Drives rocketmq-python-client: driver.py ENDPOINT REQUEST_SECONDS [USER PASSWORD]. A user has a topic of its name.

tests/clients/interop/grpc/run.py describes the commands.
"""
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
USER = [os.environ["APP_USER"], os.environ["APP_PASSWORD"]] if TLS else sys.argv[3:]
CONFIG = mq.ClientConfiguration(sys.argv[1], mq.Credentials(*USER), request_timeout=int(sys.argv[2]))


def report(group: str, body: str) -> None:
    os.write(1, f"@ {group} {body}\n".encode())


def is_poison(group: str, message: Any) -> bool:
    report(group, message.body.decode())
    return bool(message.body == b"poison")


def poll(consumer: Any, group: str) -> None:
    while True:
        try:
            for message in consumer.receive(16, 10) or []:
                if is_poison(group, message):
                    consumer.change_invisible_duration(message, 1)
                else:
                    consumer.ack(message)
        except Exception as error:
            print(error, file=sys.stderr)
            time.sleep(0.5)


def consume(verb: str, topic: str, group: str) -> None:
    def listener(message: Any) -> Any:
        if is_poison(group, message):
            raise ValueError("poison")
        return mq.ConsumeResult.SUCCESS

    subscription = {topic: mq.FilterExpression("tag")}
    if verb == "push":
        mq.PushConsumer(CONFIG, group, SimpleNamespace(consume=listener), subscription, tls_enable=TLS).startup()
    else:
        consumer = mq.SimpleConsumer(CONFIG, group, subscription, 10, tls_enable=TLS)
        consumer.startup()
        threading.Thread(target=poll, args=(consumer, group)).start()


def send(producer: Any, verb: str, topic: str, body: str) -> None:
    message = mq.Message()
    message.topic, message.tag, message.body = topic, "tag", body.encode()
    if verb == "fifo":
        message.message_group = "other" if body.startswith("other") else "key"
    elif verb == "priority":
        message.priority = int(body)
    elif verb in ("delay", "recall"):
        message.delivery_timestamp = int(time.time()) + 6
    transaction = producer.begin_transaction() if verb == "transaction" else None
    receipt = producer.send(message, transaction)
    if verb == "recall":
        producer.recall_message(topic, receipt.recall_handle)
    if transaction and body != "orphan":
        getattr(transaction, body)()


def main() -> None:
    checker = SimpleNamespace(check=lambda m: mq.TransactionResolution.COMMIT if m.body == b"orphan" else 0)
    producer = mq.Producer(CONFIG, sys.argv[3:4], checker=checker, tls_enable=TLS)
    producer.startup()
    for verb, topic, word in map(str.split, sys.stdin):
        try:
            if verb in ("push", "simple"):
                consume(verb, topic, word)
            else:
                send(producer, verb, topic, word)
            report("done", "")
        except Exception as error:
            report("failed", repr(str(error)))


try:
    main()
except Exception as error:
    print(error, file=sys.stderr)
os._exit(1)
