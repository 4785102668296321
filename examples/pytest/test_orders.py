"""Tests with the official Python client, which speaks gRPC."""

import time

import pytest
from rocketmq import ClientConfiguration, Credentials, FilterExpression, Message, Producer, SimpleConsumer


@pytest.fixture(scope="session")
def config(castor):
    return ClientConfiguration(castor["endpoint"], Credentials(), request_timeout=30)


@pytest.fixture(scope="session")
def producer(config):
    producer = Producer(config)
    producer.startup()
    yield producer
    producer.shutdown()


def message(topic, body, **fields):
    result = Message()
    for name, value in {"topic": topic, "body": body, **fields}.items():
        setattr(result, name, value)
    return result


def receive(config, group, topic, count):
    """Returns the bodies of the next messages, or fewer if they take more than a minute."""
    consumer = SimpleConsumer(config, group, {topic: FilterExpression()})
    consumer.startup()
    try:
        bodies, deadline = [], time.monotonic() + 60
        while len(bodies) < count and time.monotonic() < deadline:
            for received in consumer.receive(16, 60):
                bodies.append(received.body)
                consumer.ack(received)
        return bodies
    finally:
        consumer.shutdown()


def test_an_order_arrives(config, producer):
    producer.send(message("Orders", b"order-1"))
    assert receive(config, "billing", "Orders", 1) == [b"order-1"]


def test_payments_keep_their_order(config, producer):
    steps = [b"reserved", b"paid", b"refunded"]
    for step in steps:
        producer.send(message("Payments", step, message_group="order-1"))
    assert receive(config, "ledger", "Payments", 3) == steps


def test_a_reminder_waits_for_its_time(config, producer):
    due = int(time.time()) + 1
    producer.send(message("Reminders", b"pay now", delivery_timestamp=due))
    assert receive(config, "mailer", "Reminders", 1) == [b"pay now"]
    assert time.time() >= due
