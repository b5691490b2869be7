"""Produces, consumes in a group and expects a denial. Takes a client's name and librdkafka's settings."""
import asyncio
import ssl
import sys
import uuid

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.errors import TopicAuthorizationFailedError
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

with open(sys.argv[2]) as file:
    settings = dict(line.strip().split("=", 1) for line in file)
name = f"shop-{uuid.uuid4()}"
value = name.encode()


def librdkafka():
    errors = []
    producer = Producer(settings)
    for topic in ("orders", "payroll"):
        try:
            producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error and error.code()))
        except KafkaException as refusal:  # librdkafka raises if the topic's metadata is there before the record
            errors.append(refusal.args[0].code())
        producer.flush()
    assert errors == [None, KafkaError.TOPIC_AUTHORIZATION_FAILED], errors
    consumer = Consumer({**settings, "group.id": name, "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    while (message := consumer.poll()).value() != value:
        assert message.error() is None, message.error()
    consumer.commit(message, asynchronous=False)
    if "transact" in sys.argv:
        producer = Producer({**settings, "transactional.id": name})
        producer.init_transactions(30)
        producer.begin_transaction()
        producer.produce("orders", value)
        offsets = consumer.position(consumer.assignment())
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 30)
        producer.commit_transaction(30)
    consumer.close()


async def aiokafka():
    context = ssl.create_default_context(cafile=settings["ssl.ca.location"])
    context.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
    if "ssl.certificate.location" in settings:
        context.load_cert_chain(settings["ssl.certificate.location"])
    options = {
        "bootstrap_servers": settings["bootstrap.servers"],
        "security_protocol": settings["security.protocol"],
        "ssl_context": context,
        "sasl_mechanism": settings.get("sasl.mechanism"),
        "sasl_plain_username": settings.get("sasl.username"),
        "sasl_plain_password": settings.get("sasl.password"),
    }
    async with AIOKafkaProducer(**options) as producer:
        await producer.send_and_wait("orders", value)
        try:
            await producer.send_and_wait("payroll", value)
            raise AssertionError("payroll was not denied")
        except TopicAuthorizationFailedError:
            pass
    async with AIOKafkaConsumer("orders", group_id=name, auto_offset_reset="earliest", **options) as consumer:
        while (await consumer.getone()).value != value:
            pass
        await consumer.commit()


if sys.argv[1] == "librdkafka":
    librdkafka()
else:
    asyncio.run(aiokafka())
