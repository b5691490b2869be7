"""Sends each topic's records in a random order of their schemas, and checks every reader."""
import argparse
import base64
import csv
import http.client
import io
import json
import pathlib
import random
import subprocess
import sys
import time
import traceback
from decimal import Decimal

import duckdb
import pyarrow
import pyarrow.parquet
from pyiceberg.table import StaticTable

from chains import Topic
from compare import Reader, expect
from formats import FORMATS

CHAINS_PER_TOPIC = 50
RECORDS_PER_VERSION = 3
HERE = pathlib.Path(__file__).parent

parser = argparse.ArgumentParser()
for flag in ('--kafka', '--http', '--work'):
    parser.add_argument(flag, required=True)
parser.add_argument('--chains', type=int, default=300)
parser.add_argument('--seed', type=int, default=1)
options = parser.parse_args()
commands = subprocess.Popen([HERE.parents[2] / 'node_modules/node/bin/node', HERE / 'commands.ts'], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
engine = duckdb.connect(config={'extension_directory': f'{options.work}/extensions', 'autoinstall_known_extensions': False, 'threads': 1})
for path in pathlib.Path(duckdb.__file__).parents[1].glob('duckdb_extension_*/**/*.duckdb_extension'):
    engine.install_extension(str(path))
engine.sql('LOAD avro; LOAD iceberg')


def call(method, path, body=None):
    connection = http.client.HTTPConnection(options.http.removeprefix('http://'), timeout=120)
    is_json = isinstance(body, dict)
    connection.request(method, path, json.dumps(body) if is_json else body, {'content-type': 'application/json' if is_json else 'application/octet-stream'})
    response = connection.getresponse()
    text = response.read()
    connection.close()
    if response.status >= 300:
        raise OSError(f'{method} {path}: {response.status} {text[:600]}')
    return text


def query(name, format, *flags):
    words = ['query', '--bootstrap', options.kafka, '--url', f"http://{options.http.removeprefix('http://')}", '--format', format, *flags]
    print(json.dumps([*words, f'FROM {name} ORDER BY kafka_offset']), file=commands.stdin, flush=True)
    code, out, err = json.loads(commands.stdout.readline())
    expect(code == 0, 'the query', 'to succeed', err)
    return base64.b64decode(out)


def counted(type):
    """Replaces times by their counts, which Python's own times cannot all hold."""
    types = pyarrow.types
    if types.is_struct(type):
        return pyarrow.struct([(field.name, counted(field.type)) for field in type])
    if types.is_map(type):
        return pyarrow.map_(type.key_type, counted(type.item_type))
    if types.is_list(type) or types.is_large_list(type):
        return pyarrow.list_(counted(type.value_type))
    return pyarrow.int64() if types.is_timestamp(type) else pyarrow.int32() if types.is_date(type) else type


def rows_of(table):
    schema = pyarrow.schema([(field.name, counted(field.type)) for field in table.schema])
    return sorted(table.cast(schema).to_pylist(), key=lambda row: row['kafka_offset'])


def lines_of(text):
    return [json.loads(line, parse_float=Decimal) for line in text.splitlines()]


def fill(seed):
    """Returns the topic's name, its chains, and the type and the decoded value of each record."""
    name, rng = f'values{seed}', random.Random(seed)
    topic = Topic(rng, list(FORMATS)[seed % len(FORMATS)], CHAINS_PER_TOPIC)
    call('PUT', f'/v1/topics/{name}', {'partitions': 1, 'settings': {'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000'}})
    records, messages = [], {}
    for type in topic.versions:
        text, code = FORMATS[topic.format](type, options.work, messages)
        id = json.loads(call('POST', f'/subjects/{name}-value/versions', {'schemaType': topic.format, 'schema': text}))['id']
        records += [(id, type, *code(topic.value(type))) for _ in range(RECORDS_PER_VERSION)]
    if rng.random() < 0.5:
        rng.shuffle(records)
    for id, _, payload, _ in records:
        call('POST', f'/v1/topics/{name}/records', b'\0' + id.to_bytes(4, 'big') + payload)
    return name, topic, [(type, value) for _, type, _, value in records]


def committed(name, count):
    """Waits for the table, and returns the place of its metadata."""

    def load(namespace):
        table = json.loads(call('GET', f'/iceberg/v1/namespaces/{namespace}/tables/{name}'))
        return table['metadata-location'], sum(int(each['summary']['total-records']) for each in table['metadata']['snapshots'][-1:])

    for _ in range(1200):
        try:
            (location, rows), (_, dead) = load('topics'), load('dead_letters')
            expect(dead == 0, 'the number of dead letters', 0, dead)
            if rows == count:
                return location
        except OSError:
            pass
        time.sleep(0.1)
    raise OSError(f'The table {name} lacks rows')


def check_cells(topic, records, rows):
    """CSV has no types, so only the columns that are not nested are compared."""
    reader = Reader(topic, 'text', True)
    for (type, value), row in zip(records, rows, strict=True):
        for field in type['fields']:
            name, own = topic.names[field['id']], value[field['name']]
            if field['id'] in topic.loose or isinstance(own, (list, dict)) or row[name].startswith('['):
                continue
            # A spreadsheet shows a leading apostrophe as nothing.
            cells = {key: cell.removeprefix("'") for key, cell in row.items() if cell and key.split('__')[0] == name}
            reader.field(field, None if own in ('', b'') else own, name, cells, f'csv: {name}')


def check_table(topic, records, text):
    """A table is for the eye. Its line for a record must have each of its decimals and integers."""
    lines = text.decode().split('\n')[-len(records) - 1 : -1]
    for (type, value), line in zip(records, lines, strict=True):
        for field in type['fields']:
            own = value[field['name']]
            if field['type']['kind'] in ('int', 'uint32', 'uint64', 'decimal') and own and own is not True:
                expect(str(abs(own)).rstrip('0') in line.replace('.', ''), f"table: {field['name']}", own, line)


def check(name, topic, records):
    location = committed(name, len(records))
    store = ['--store', f'file://{options.work}/bucket']
    exported = lines_of(call('GET', f'/v1/topics/{name}/partitions/0/records?from=start&decode=true&format=ndjson'))
    readers = {
        'pyiceberg': ('typed', False, rows_of(StaticTable.from_metadata(location).scan().to_arrow())),
        'DuckDB': ('typed', False, rows_of(engine.execute('FROM iceberg_scan(?)', [location]).to_arrow_table())),
        'parquet': ('typed', True, rows_of(pyarrow.parquet.read_table(io.BytesIO(query(name, 'parquet', *store))))),
        'ndjson': ('text', True, lines_of(query(name, 'ndjson'))),
        'HTTP': ('http', True, exported),
    }
    for reader, (style, is_joined, rows) in readers.items():
        for offset, ((type, value), row) in enumerate(zip(records, rows, strict=True)):
            row = json.loads(row, parse_float=Decimal) if isinstance(row, str) else row
            fields = {key: item for key, item in row.items() if not key.startswith('kafka_')}
            Reader(topic, style, is_joined, reader == 'pyiceberg').record(type, value, fields, f'{reader}: offset {offset}: ')
    check_cells(topic, records, list(csv.DictReader(io.StringIO(query(name, 'csv').decode('utf-8-sig'), newline=''))))
    check_table(topic, records, query(name, 'table'))
    call('DELETE', f'/v1/topics/{name}')


def attempt(seed, work, *arguments):
    try:
        return work(*arguments)
    except Exception as error:
        failed.append(seed)
        place = traceback.extract_tb(error.__traceback__)[-1]
        print(f'FAIL  --chains {CHAINS_PER_TOPIC} --seed {seed}: {error!r:.900} ({place.name}, line {place.lineno})', flush=True)


failed, waiting = [], []
seeds = range(options.seed, options.seed - (-options.chains // CHAINS_PER_TOPIC))
# The broker commits the next tables while one is checked.
for seed in seeds:
    waiting.append((seed, attempt(seed, fill, seed)))
    while len(waiting) > (0 if seed == seeds[-1] else 2):
        first, filled = waiting.pop(0)
        if filled is not None:
            attempt(first, check, *filled)
commands.stdin.close()
commands.wait()
if not failed:
    print(f'ok    {len(seeds) * CHAINS_PER_TOPIC} chains')
sys.exit(1 if failed else 0)
