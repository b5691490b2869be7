"""The Kafka side of the lane: a transactional producer and a read_committed consumer.

Both code Avro by hand, so that they share nothing with the broker.
"""
import hashlib
import json
import struct
import sys
import time
import urllib.request

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException
from confluent_kafka import Producer, TopicPartition

bootstrap, registry, command, *arguments = sys.argv[1:]
DAY_MS = 86_400_000
FIRST_MS = 1_767_225_600_000  # 2026-01-01
TAGS = {'name': 'tags', 'type': {'type': 'array', 'items': 'string'}, 'default': []}
EVENTS = [
    [{'name': 'page', 'type': 'string'}, {'name': 'n', 'type': 'int'}],
    [{'name': 'page', 'type': 'string'}, {'name': 'n', 'type': 'int'}, TAGS],
    [{'name': 'path', 'type': 'string', 'aliases': ['page']}, {'name': 'n', 'type': 'long'}, TAGS],
]


def long(value):
    rest, out = value << 1, bytearray()
    while rest > 127:
        out.append(rest & 127 | 128)
        rest >>= 7
    return bytes(out) + bytes([rest])


def string(text):
    return long(len(text.encode())) + text.encode()


def register(topic, fields):
    schema = json.dumps({'type': 'record', 'name': 'Event', 'fields': fields})
    request = urllib.request.Request(
        f'{registry}/subjects/{topic}-value/versions',
        json.dumps({'schema': schema}).encode(),
        {'content-type': 'application/vnd.schemaregistry.v1+json'},
    )
    for _ in range(60):
        try:
            return json.load(urllib.request.urlopen(request))['id']
        except urllib.error.HTTPError as error:
            if error.code < 500:
                sys.exit(error.read())
            time.sleep(1)
    sys.exit('The registry does not respond')


def prepare():
    """Writes the records of docs/guides/iceberg.md and one for each of 100 days, and registers the three schemas."""
    fields = [{'name': 'page', 'type': 'string'}, {'name': 'ms', 'type': 'int'}]
    prefix = struct.pack('>bI', 0, register('clicks', fields))
    producer = Producer({'bootstrap.servers': bootstrap, 'enable.idempotence': True})
    for day, page, ms in [(0, '/home', 10), (1, '/home', 30), (1, '/cart', 50), (1, '/home', 20)]:
        producer.produce('clicks', prefix + string(page) + long(ms), timestamp=FIRST_MS + day * DAY_MS)
    for day in range(100):
        producer.produce('scattered', 'v', timestamp=FIRST_MS - day * DAY_MS)
    producer.flush()
    return [register('events', fields) for fields in EVENTS]


def produce(ids, phase, first, end, total):
    """Commits the rows [first, end). Aborted copies and a few bad records go with them."""
    ids, phase, end = ids.split(','), int(phase), int(end)
    size = max(500, int(total) // 500)

    def send(producer, at):
        for n in range(at, min(at + size, end)):
            version = max(0, phase - (n % 10 == 0))
            value = struct.pack('>bI', 0, int(ids[version])) + string(f'/päge/{n % 97}')
            value += long(n + (2**60 if version == 2 else 0))
            if version > 0:
                value += (long(2) + string('a') + string(str(n % 5)) if n % 3 else b'') + b'\0'
            timestamp = FIRST_MS + n * 30 * DAY_MS // int(total)
            value = value[:6] if n % 5000 == 4999 else value
            producer.produce('events', value, str(n), n % 3, timestamp=timestamp)

    def transact(producer, at, commits):
        producer.begin_transaction()
        send(producer, at)
        producer.flush(60)
        (producer.commit_transaction if commits else producer.abort_transaction)(60)

    producer = None
    for index, at in enumerate(range(int(first), end, size)):
        for attempt in range(20):
            try:
                if producer is None:
                    settings = {'transactional.id': 'lane', 'compression.type': 'lz4', 'log_level': 2}
                    producer = Producer({'bootstrap.servers': bootstrap, **settings})
                    producer.init_transactions(60)
                if index % 5 == 0:
                    transact(producer, at, False)
                transact(producer, at, True)
                break
            except KafkaException:
                producer = None
                if attempt == 19:
                    raise


def line_of(message, ids):
    """Returns a row as the engines print it, and its number."""
    data, at = message.value(), 5

    def read_long():
        nonlocal at
        value = shift = 0
        while True:
            at += 1
            value |= (data[at - 1] & 127) << shift
            shift += 7
            if data[at - 1] < 128:
                return value >> 1

    def read_string():
        nonlocal at
        length = read_long()
        at += length
        return data[at - length:at].decode()

    path, n = read_string(), read_long()
    is_first = struct.unpack('>I', data[1:5])[0] == int(ids[0])
    tags = 'none' if is_first else ','.join([read_string() for _ in range(read_long())])
    parts = [message.partition(), message.offset(), message.timestamp()[1], message.key().decode()]
    return '|'.join(map(str, [*parts, path, n, tags])), n


def consume(ids):
    settings = {'group.id': 'lane', 'isolation.level': 'read_committed', 'enable.auto.commit': False}
    consumer = Consumer({'bootstrap.servers': bootstrap, 'enable.partition.eof': True, **settings})
    consumer.assign([TopicPartition('events', index, OFFSET_BEGINNING) for index in range(3)])
    # A commit returns before its markers are written.
    ends = lambda: [consumer.get_watermark_offsets(TopicPartition('events', i), 60) for i in range(3)]
    before = None
    while before != (before := ends()):
        time.sleep(3)
    found = {'rows': 0, 'sum': 0, 'low': 0, 'day': 0, 'dead': 0, 'scattered': 69}
    waiting = {0, 1, 2}
    while waiting:
        for message in consumer.consume(10_000, 1):
            if message.error():
                is_end = message.error().code() == KafkaError._PARTITION_EOF
                if is_end and message.offset() >= before[message.partition()][1]:
                    waiting.discard(message.partition())
            elif len(message.value()) == 6:
                found['dead'] += 1
            else:
                line, n = line_of(message, ids.split(','))
                found['rows'] += 1
                found['sum'] += int(hashlib.md5(line.encode()).hexdigest()[:8], 16)
                found['low'] += n < 1000
                found['day'] += (message.timestamp()[1] - FIRST_MS) // DAY_MS == 14
    if min(found.values()) == 0:
        sys.exit(f'The lane is too small to check everything: {found}')
    return found


print(json.dumps({'prepare': prepare, 'produce': produce, 'consume': consume}[command](*arguments)))
