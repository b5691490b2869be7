"""Writes lines of words and reads their counts with read_committed. Takes librdkafka's settings.

The counts of a word must be 1, 2, 3 and so on, and never more than was written. The program prints
its totals as JSON five times a second. It stops writing when its input closes.
"""
import json
import random
import select
import sys
from collections import Counter

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

settings = json.loads(sys.argv[1])
WORDS = [f"word{number}" for number in range(50)]
written, counted, totals = Counter(), Counter(), Counter(uncommitted=0)
last_offsets = {}


def reader(isolation):
    consumer = Consumer({**settings, "group.id": "unused", "enable.auto.commit": False,
                         "auto.offset.reset": "error", "isolation.level": isolation})
    consumer.assign([TopicPartition("counts", index, OFFSET_BEGINNING) for index in range(3)])
    return consumer


def poll(consumer):
    for message in consumer.consume(10_000, 0.1):
        assert message.error() is None, message.error()
        last_offsets.setdefault(consumer, {})[message.partition()] = message.offset()
        yield message.key().decode(), int.from_bytes(message.value(), "big")


def on_delivery(error, _):
    assert error is None, error


producer = Producer({**settings, "enable.idempotence": True, "message.timeout.ms": 0})
committed, uncommitted = reader("read_committed"), reader("read_uncommitted")
while True:
    is_writing = not select.select([sys.stdin], [], [], 0)[0]
    for _ in range(3 if is_writing else 0):
        line = random.choices(WORDS, k=5)
        written.update(line)
        producer.produce("lines", " ".join(line), partition=random.randrange(3), on_delivery=on_delivery)
    producer.poll(0)
    for word, count in poll(committed):
        assert count == counted[word] + 1, f"{word}: {count} follows {counted[word]}"
        assert count <= written[word], f"{word}: {count} of {written[word]}"
        counted[word] = count
    totals["uncommitted"] += len(list(poll(uncommitted)))
    print(json.dumps({**totals, "written": sum(written.values()), "counted": sum(counted.values()),
                      "isWriting": is_writing,
                      "isOpen": last_offsets.get(committed) != last_offsets.get(uncommitted)}), flush=True)
