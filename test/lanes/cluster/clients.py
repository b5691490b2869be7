# librdkafka clients for the cluster lanes. They stop at the first line of standard input, and read
# every partition once more when it closes. Each output line is a `Line` of load.ts, and the argument
# is its `LoadOptions`.
import faulthandler
import functools
import itertools
import json
import os
import random
import re
import sys
import threading
import time
import traceback
import zlib

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

options = json.loads(sys.argv[1])
settings = {'bootstrap.servers': options['bootstrap'], **options['settings']}
# For example, LANE_CLIENT_DEBUG=broker,metadata,eos adds detail to librdkafka.log.
if 'LANE_CLIENT_DEBUG' in os.environ:
    settings['debug'] = os.environ['LANE_CLIENT_DEBUG']
stopping = threading.Event()
output = threading.Lock()
PADDING = ' ' * 3000
TRANSACTION_TIMEOUT_MS = 3000


def now():
    return time.monotonic() * 1000


def emit(**fields):
    with output:
        sys.stdout.write(json.dumps(fields) + '\n')
        sys.stdout.flush()


def record(kind, partition, invoked, outcome='ok', client='librdkafka', **fields):
    emit(kind=kind, client=client, partition=partition, invokedAt=invoked, completedAt=now(),
         outcome=outcome, **fields)


def place(name, offset=0):
    topic, index = name.rsplit('-', 1)
    return TopicPartition(topic, int(index), offset)


def name_of(message):
    return f'{message.topic()}-{message.partition()}'


def seen(message):
    # A header identifies a tombstone.
    value = message.value() or message.headers()[0][1]
    return {'offset': message.offset(), 'value': value.decode().rstrip()}


def is_bulk(message):
    return message.key() is not None and not options.get('hasTransactions')


def consumer(group, **more):
    return Consumer({**settings, 'group.id': group, 'enable.auto.commit': False,
                     'auto.offset.reset': 'error', 'fetch.wait.max.ms': 100,
                     'fetch.error.backoff.ms': 50, 'fetch.queue.backoff.ms': 10, **more})


def produce():
    producer = Producer({**settings, 'enable.idempotence': True, 'acks': 'all', 'linger.ms': 0})

    def send(name, value, padding):
        invoked = now()

        def done(error, message):
            if error:
                emit(kind='error', text=f'send to {name}: {error}')
            # The response to a duplicate need not have an offset.
            known = {} if error or message.offset() is None else {'offset': message.offset()}
            if error:
                known['error'] = str(error)
            record('send', name, invoked, 'unknown' if error else 'ok', value=value, **known)

        to = place(name)
        producer.produce(to.topic, value + padding, partition=to.partition, on_delivery=done)

    start = now()
    for n in itertools.count():
        if stopping.is_set():
            break
        for name in options['partitions']:
            send(name, f'r{n}', PADDING if n % 16 == 0 else '')
        producer.poll(0)
        while (left := start + n * 1000 / options['rate'] - now()) > 0:
            producer.poll(max(left, 1) / 1000)
    producer.flush()


def end(producer, client, transaction, is_commit):
    requested, outcome = now(), 'unknown'
    try:
        (producer.commit_transaction if is_commit else producer.abort_transaction)(20)
        outcome = 'ok'
    finally:
        record('end', client.rsplit('.', 1)[0], requested, outcome, client, transaction=transaction,
               isCommit=is_commit)


def transact_once(producer, client, transaction):
    """Most transactions commit. Some abort while a batch waits for its retry, or time out."""
    invoked, names, acknowledged = now(), random.sample(options['partitions'], 2), {}
    draw = random.random()

    def done(error, message):
        if not error:
            offset = message.offset()
            acknowledged[name_of(message)] = {} if offset is None else {'offset': offset}

    try:
        producer.begin_transaction()
        for to in map(place, names):
            producer.produce(to.topic, transaction, transaction, to.partition, on_delivery=done)
        producer.flush(random.random() / 100 if draw < 0.05 else 1.5)
    finally:
        for name in names:
            record('send', name, invoked, 'ok' if name in acknowledged else 'unknown', client,
                   value=transaction, transaction=transaction, **acknowledged.get(name, {}))
    if draw > 0.998:
        time.sleep(TRANSACTION_TIMEOUT_MS / 1000 + 0.2)
    end(producer, client, transaction, len(acknowledged) == len(names) and draw >= 0.15)


def transact(name):
    """Starts a new producer after any error, as an application that restarts."""
    names = itertools.count()
    while not stopping.is_set():
        client, invoked = f'{name}.p{next(names)}', now()
        producer = Producer({**settings, 'transactional.id': name, 'linger.ms': 0,
                             'transaction.timeout.ms': TRANSACTION_TIMEOUT_MS,
                             'request.timeout.ms': settings.get('request.timeout.ms', 200)})
        try:
            producer.init_transactions(20)
            record('init', name, invoked, client=client)
            while not stopping.wait(1 / options['rate']):
                transact_once(producer, client, f'{name}.t{next(names)}')
        except KafkaException as error:
            print(f'{client}: {error}', file=sys.stderr)


def is_false_truncation(error, starts):
    """librdkafka may compare a late OffsetForLeaderEpoch response with a newer position. Such a
    response agrees with the epoch starts that were read. The checker still finds a real loss."""
    found = re.search(r'broker end offset is (\d+) \(offset leader epoch (\d+)', error.str())
    later = [start for epoch, start in starts.items() if found and epoch > int(found[2])]
    return bool(later) and min(later) == int(found[1])


def follow():
    starts, positions = {}, {}
    reader = consumer('follow')
    reader.assign([place(name) for name in options['partitions']])
    while not stopping.is_set():
        invoked = now()
        polled = {}
        for message in reader.consume(1000, 0.1):
            name, error = name_of(message), message.error()
            if error and is_false_truncation(error, starts.get(name, {})):
                record('poll', name, invoked, 'fail', error=str(error))
                reader.incremental_unassign([place(name)])
                reader.incremental_assign([place(name, positions[name])])
            elif error:
                emit(kind='error', text=f'poll of {name}: {error}')
            else:
                starts.setdefault(name, {}).setdefault(message.leader_epoch(), message.offset())
                positions[name] = message.offset() + 1
                if not is_bulk(message):
                    polled.setdefault(name, []).append(seen(message))
        for name, records in polled.items():
            record('poll', name, invoked, records=records)
    # close() has hung after many failovers, which must not keep the history from its check.
    threading.Thread(target=reader.close, daemon=True).start()


def read_commit(member, **fields):
    name, invoked = options['partitions'][0], now()
    [result] = member.committed([place(name)], 30)
    if result.error:
        raise KafkaException(result.error)
    record('committed', name, invoked, group='commits', offset=max(result.offset, -1), **fields)


def commit():
    member = consumer('commits')
    name = options['partitions'][0]
    for offset in itertools.count(1):
        if stopping.wait(0.1):
            break
        invoked, outcome, failure = now(), 'ok', {}
        try:
            read_commit(member, mayBeStale=options.get('hasStaleLeaders', False))
            [result] = member.commit(offsets=[place(name, offset)], asynchronous=False)
            if result.error:
                raise KafkaException(result.error)
        except KafkaException as error:
            outcome, failure = 'unknown', {'error': str(error)}
        record('commit', name, invoked, outcome, group='commits', offset=offset, **failure)
    # The client may still know the coordinator from before the last fault.
    moved = (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE)
    for attempts_left in reversed(range(30)):
        try:
            read_commit(member)
            break
        except KafkaException as error:
            if attempts_left == 0 or error.args[0].code() not in moved:
                raise
            time.sleep(1)
    member.close()


def read_all():
    invoked, checksum = now(), 0
    unread = {name: [] for name in options['partitions'] + options.get('lossy', [])}
    reader = consumer('final', **{'enable.partition.eof': True})
    reader.assign([place(name) for name in unread])
    while unread:
        for message in reader.consume(1000, 0.1):
            name = name_of(message)
            if message.error() and message.error().code() != KafkaError._PARTITION_EOF:
                raise KafkaException(message.error())
            if name not in unread:
                continue
            if message.error():
                record('final-read', name, invoked, records=unread.pop(name))
            elif not is_bulk(message):
                unread[name].append(seen(message))
            else:
                checksum += zlib.crc32(message.value())
    emit(kind='bulk', checksum=checksum)
    reader.close()


def crash(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


threading.excepthook = crash
jobs = [produce] if options.get('onlyProduces') else [produce, follow, commit]
if options.get('hasTransactions'):
    ids = [f'librdkafka.{i}' for i in range(options.get('transactors', 1))]
    jobs = [follow, *(functools.partial(transact, name) for name in ids)]
threads = [threading.Thread(target=job) for job in jobs]
for thread in threads:
    thread.start()
sys.stdin.readline()
stopping.set()
# If a client hangs, the log shows which.
faulthandler.dump_traceback_later(40)
for thread in threads:
    thread.join()
emit(kind='stopped')
sys.stdin.read()
read_all()
os._exit(0)
