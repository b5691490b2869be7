# The librdkafka clients of the lane. The argument holds their settings as JSON. A line `hold` on
# standard input stops the writers, and `go` starts them again. Each output line is a `Line` of
# kafka.ts. An unexpected error ends the process.
import collections
import faulthandler
import functools
import hashlib
import itertools
import json
import os
import random
import signal
import sys
import threading
import time
import traceback

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

settings = json.loads(sys.argv[1])
going = threading.Event()
output = threading.Lock()
PROFILE_KEYS = 500
# The timeout of each call of the biller.
CALL_S = 20
# A reader without records for this long has stalled. It exceeds every fault.
STALL_S = 60


def emit(**fields):
    with output:
        print(json.dumps(fields), flush=True)


def item(stream, n):
    return {'stream': stream, 'n': n, 'seal': hashlib.sha512(f'{stream}/{n}'.encode()).hexdigest()}


def plain(stream, n):
    return {'value': json.dumps(item(stream, n))}


def profile(stream, n):
    """Every seventh record is a tombstone, so the number travels in a header."""
    value = None if n % 7 == 0 else json.dumps(item(stream, n))
    return {'key': f'{stream}/{n % PROFILE_KEYS}', 'value': value, 'headers': {'n': str(n)}}


def write(topic, partitions, per_tick, tick_s, record, **more):
    """Gives no record up, so every record that is sent ends up acknowledged.

    librdkafka's threads spin while records wait behind a batch in flight. That would take the CPU
    from the brokers, and so prolong the wait for good. Such records wait here, and are timed too.
    """
    producer = Producer({**settings, 'enable.idempotence': True, 'message.timeout.ms': 0,
                         'linger.ms': 5, **more})
    counts, sent, latencies = [0] * partitions, [0] * partitions, []
    waiting = [[] for _ in range(partitions)]

    def done(born, error, message):
        if error:
            raise KafkaException(error)
        counts[message.partition()] += 1
        if counts[message.partition()] % per_tick == 0:
            latencies.append(round((time.monotonic() - born) * 1000, 1))

    def serve(timeout_s):
        for at, records in enumerate(waiting):
            if counts[at] == sent[at]:
                for fields in records:
                    producer.produce(topic, partition=at, **fields)
                sent[at] += len(records)
                records.clear()
        producer.poll(max(timeout_s, 0.001))

    def report():
        streams = {f'{topic}-{at}': count for at, count in enumerate(counts)}
        emit(kind='acknowledged', topic=topic, counts=streams, latenciesMs=latencies)
        latencies.clear()

    for tick in itertools.count():
        if not going.is_set():
            while any(waiting) or counts != sent:
                serve(tick_s)
            report()
            emit(kind='held')
            going.wait()
        due = time.monotonic() + tick_s
        first, at = tick // partitions * per_tick, tick % partitions
        records = [record(f'{topic}-{at}', n) for n in range(first, first + per_tick)]
        on_delivery = functools.partial(done, time.monotonic())
        waiting[at] += [{**fields, 'on_delivery': on_delivery} for fields in records]
        while (left := due - time.monotonic()) > 0:
            serve(left)
        if tick % 3 == 0:
            report()


class Trace(collections.deque):
    """The last debug lines of a client, as its logger."""

    def log(self, _level, text, *values):
        self.append(f'{time.time():.3f} {text % values}')


def keep_reading(topics, **more):
    """Replaces a reader that has stalled, so that the run goes on. Its end then reports that."""
    ends = {}
    for attempt in itertools.count():
        trace, heard, replaced = Trace(maxlen=5000), [time.monotonic()], threading.Event()
        config = {**more, 'group.id': f'readers-of-{topics[0]}-{attempt}', 'debug': 'cgrp', 'logger': trace}
        threading.Thread(target=read, args=[topics, config, ends, heard, replaced], daemon=True).start()
        while time.monotonic() < heard[0] + STALL_S:
            time.sleep(1)
        replaced.set()
        print(f'The reader of {topics} has stalled after:', *trace.copy(), sep='\n', file=sys.stderr)
        faulthandler.dump_traceback()
        emit(kind='count', name='stalled readers')


def read(topics, config, ends, heard, replaced):
    """A rebalance returns to the committed offsets, so known offsets are skipped."""
    consumer = Consumer({**settings, 'fetch.wait.max.ms': 1000, 'fetch.min.bytes': 20000,
                         'auto.offset.reset': 'earliest', **config})
    consumer.subscribe(topics)
    while True:
        runs = []
        messages = consumer.consume(10000, 1)
        if replaced.is_set():
            return
        if messages or not going.is_set():
            heard[0] = time.monotonic()
        for message in messages:
            place = message.topic(), message.partition()
            if message.error():
                print(f'{place}: {message.error()}', file=sys.stderr)
            elif message.offset() >= ends.get(place, 0):
                ends[place] = message.offset() + 1
                value = json.loads(message.value())
                stream, n = value['stream'], value['n']
                assert value == item(stream, n), f'{place} has {value} at {message.offset()}'
                if runs and runs[-1][:2] == [message.topic(), stream] and runs[-1][3] == n:
                    runs[-1][3] += 1
                else:
                    runs.append([message.topic(), stream, n, n + 1])
        emit(kind='read', runs=runs)


def bill(alive):
    """Books each order in two topics, exactly once. One transaction in ten is a decoy that aborts."""
    consumer = Consumer({**settings, 'group.id': 'billing', 'enable.auto.commit': False,
                         'auto.offset.reset': 'error'})
    producer = Producer({**settings, 'transactional.id': 'biller', 'linger.ms': 20})
    producer.init_transactions(CALL_S)

    def committed():
        positions = consumer.committed([TopicPartition('orders', at) for at in range(2)], CALL_S)
        for position in positions:
            if position.error:
                raise KafkaException(position.error)
        return {one.partition: max(one.offset, 0) for one in positions}

    def send_offsets(ends):
        offsets = [TopicPartition('orders', at, end) for at, end in ends.items()]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), CALL_S)

    booked = committed()
    consumer.assign([TopicPartition('orders', at, end) for at, end in booked.items()])
    while True:
        alive()
        orders = consumer.consume(2000, 3)
        for order in orders:
            if order.error():
                raise KafkaException(order.error())
        if not orders:
            continue
        ends = {order.partition(): order.offset() + 1 for order in orders}
        if random.random() < 0.1:
            producer.begin_transaction()
            for topic in 'debits', 'credits':
                producer.produce(topic, json.dumps({**item('transfers', 0), 'seal': 'aborted'}), partition=0)
            producer.flush(CALL_S)
            send_offsets(ends)
            alive()
            producer.abort_transaction(CALL_S)
            assert (found := committed()) == booked, f'An abort has moved {booked} to {found}'
            alive()
        producer.begin_transaction()
        for order, topic in itertools.product(orders, ('debits', 'credits')):
            producer.produce(topic, order.value(), partition=order.partition())
        send_offsets(ends)
        producer.commit_transaction(CALL_S)
        booked.update(ends)
        emit(kind='count', name='Kafka transactions')


def keep_billing():
    """Starts anew from the committed offsets after any error, as an application that restarts. It
    also gives up a call that has outlasted its own timeout, as in librdkafka's issue 5511."""
    def attempt(alive):
        try:
            bill(alive.set)
        except KafkaException as error:
            print(f'The biller starts anew: {error}', file=sys.stderr)
            emit(kind='count', name='restarts of the biller')

    while True:
        alive = threading.Event()
        thread = threading.Thread(target=attempt, args=[alive], daemon=True)
        thread.start()
        thread.join(3 * CALL_S)
        while thread.is_alive() and alive.is_set():
            alive.clear()
            thread.join(3 * CALL_S)
        if thread.is_alive():
            faulthandler.dump_traceback()
            emit(kind='count', name='hung calls of librdkafka')


def crash(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


threading.excepthook = crash
# If a client hangs, SIGUSR1 shows where.
faulthandler.register(signal.SIGUSR1)
going.set()
for job in [
    lambda: write('events', 3, 50, 0.2, plain, **{'compression.type': 'lz4'}),
    lambda: write('clicks', 3, 20, 0.2, plain, **{'client.id': 'web,stratalog_az=zone-1'}),
    lambda: write('profiles', 2, 5, 0.2, profile, **{'compression.type': 'zstd'}),
    lambda: keep_reading(['events', 'debits', 'invoices'], **{'group.protocol': 'consumer'}),
    lambda: keep_reading(['clicks', 'credits'], **{'client.rack': 'zone-2'}),
    keep_billing,
]:
    threading.Thread(target=job, daemon=True).start()
for line in sys.stdin:
    going.set() if line.strip() == 'go' else going.clear()
os._exit(0)
