"""Sends each topic's records in a random order of their schemas, and checks every reader.

Other contexts have the same ids, versions are deleted and withdrawn, and the table meets a fate.
"""
import argparse
import base64
import csv
import http.client
import io
import json
import os
import pathlib
import random
import re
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
FATES = ['rebuild', 'compact move', '', 'move rebuild', '']
CONTEXT = 'confluent.schema.validation.context.name'
COMPACTED = {'cleanup.policy': 'compact,delete', 'min.compaction.lag.ms': '3600000'}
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


def run(*words, code=0):
    """Returns the output, or the messages of a command that must fail. With code=None it may fail."""
    print(json.dumps([*words, '--bootstrap', options.kafka]), file=commands.stdin, flush=True)
    got, out, err = json.loads(commands.stdout.readline())
    if code is None:
        return got and err
    expect(got == code, words[0], f'to exit with {code}', err)
    return err if code else base64.b64decode(out)


def query(name, format, *flags):
    url = f"http://{options.http.removeprefix('http://')}"
    return run('query', '--url', url, '--format', format, *flags, f'FROM {name} ORDER BY kafka_offset')


def until(what, test):
    for _ in range(1200):
        if found := test():
            return found
        time.sleep(0.1)
    raise OSError(f'{what} has not happened')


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


def register(subject, schema, type='AVRO', **more):
    return json.loads(call('POST', f'/subjects/{subject}/versions', {'schemaType': type, 'schema': schema, **more}))['id']


def add_decoys(name, context, is_named, ids):
    """Gives the topic's ids other schemas in other contexts, and its subject namesakes."""
    decoys = [json.dumps({'type': 'record', 'name': 'Row', 'fields': [{'name': f'decoy{at}', 'type': 'long', 'default': 0}]}) for at in ids]
    call('PUT', f'/mode/:.decoy{name}:', {'mode': 'IMPORT'})
    for id, decoy in zip(ids, decoys):
        register(f":.decoy{name}:{name if is_named else 'other'}-value", decoy, id=id)
        register(f"{f':.late{name}:' if is_named or not context else ''}{name}-key", decoy)


def fill(seed):
    """Returns the topic's name, its chains, the type and the decoded value of each record, and its fate."""
    name, rng = f'values{seed}', random.Random(seed)
    topic = Topic(rng, list(FORMATS)[seed % len(FORMATS)], CHAINS_PER_TOPIC)
    fate = FATES[seed // len(FORMATS) % len(FATES)]
    context, is_named = rng.choice([('', False), (f':.{name}:', False), (f':.{name}:', True)])
    settings = {'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000', **(COMPACTED if 'compact' in fate else {})}
    call('PUT', f'/v1/topics/{name}', {'partitions': 1, 'settings': {**settings, **({CONTEXT: name} if is_named else {})}})
    subject, at = f'{context}{name}-value', rng.randrange(1, len(topic.versions))
    detour = topic.detour(at) if topic.format != 'JSON' else None
    is_withdrawn = topic.format == 'PROTOBUF' or rng.random() < 0.6
    has_records = topic.format == 'AVRO' and is_withdrawn and rng.random() < 0.6
    records, messages, ids = [], {}, []
    for type in [*topic.versions[:at], *[detour] * bool(detour), *topic.versions[at:]]:
        text, code = FORMATS[topic.format](type, options.work, messages)
        ids.append(register(subject, text, topic.format))
        if type is detour and is_withdrawn:
            call('DELETE', f'/subjects/{subject}/versions/latest')
        if type is not detour or has_records:
            records += [(ids[-1], type, *code(topic.value(type))) for _ in range(RECORDS_PER_VERSION)]
    if rng.random() < 0.5:
        call('DELETE', f'/subjects/{subject}/versions/1')
    if rng.random() < 0.5 and 'compact' not in fate:
        rng.shuffle(records)
    for offset, (id, _, payload, _) in enumerate(records):
        if offset == len(records) // 2:
            add_decoys(name, context, is_named, sorted(set(ids)))
        value = base64.b64encode(b'\0' + id.to_bytes(4, 'big') + payload).decode()
        call('POST', f'/v1/topics/{name}/records', {'key': f'k{offset % 5}', 'value': {'base64': value}})
    return name, topic, [(type, value) for _, type, _, value in records], fate


def committed(name, count):
    """Waits for the table, and returns the place of its metadata."""

    def load(namespace):
        table = json.loads(call('GET', f'/iceberg/v1/namespaces/{namespace}/tables/{name}'))
        return table['metadata-location'], sum(int(each['summary']['total-records']) for each in table['metadata']['snapshots'][-1:])

    def located():
        try:
            (location, rows), (_, dead) = load('topics'), load('dead_letters')
        except OSError:
            return None
        expect(dead == 0, 'the number of dead letters', 0, dead)
        return rows == count and location

    return until(f'A commit of {name}', located)


def undergo(name, count, fate):
    """Changes all that must not change the table's rows."""
    committed(name, count)
    # An alias that comes after the records of both its names needs a rebuild.
    is_late = lambda: re.search(rb'was renamed|its old name', run('topic', 'describe', name))
    time.sleep(0.2)
    if 'rebuild' in fate or is_late():
        stop = run('topic', 'rebuild-iceberg', name, code=None)
        if stop:
            # A join also changes the values of a split field that it makes exact again.
            columns = StaticTable.from_metadata(committed(name, count)).schema().column_names
            rounded = {column.split('__')[0] for column in columns if re.fullmatch(r'\w+__\w+__exact', column)}
            is_exact = any(f'would change values of the column {field};' in stop for field in rounded)
            expect('would round' in stop or is_exact, 'a rebuild', 'to end', stop)
            run('topic', 'rebuild-iceberg', name, '--accept-loss')
    if 'compact' in fate:
        run('topic', 'alter', name, '--config', 'min.compaction.lag.ms=0', '--config', 'max.compaction.lag.ms=1000')
        until('Compaction', lambda: len(export(name)) < count)
        expect('would lose' in run('topic', 'rebuild-iceberg', name, code=1), 'a rebuild', 'to stop', 'another failure')
    # The catalog serves the main store, so the table goes there and back.
    prefix = re.search('/bucket/(.*/iceberg)/', committed(name, count))[1]
    for stores, left in [('second,main', 'bucket'), ('main,second', 'second')] if 'move' in fate else []:
        folder = f'{options.work}/{left}/{prefix}'
        run('topic', 'alter', name, '--config', f'tier.stores={stores}')
        until('A move', lambda: not os.path.exists(f'{folder}/head'))


def export(name):
    return lines_of(call('GET', f'/v1/topics/{name}/partitions/0/records?from=start&decode=true&format=ndjson'))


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


def check(name, topic, records, fate):
    undergo(name, len(records), fate)
    location = committed(name, len(records))
    stored = rows_of(pyarrow.parquet.read_table(io.BytesIO(query(name, 'parquet', '--store', f'file://{options.work}/bucket'))))
    expect(len(stored) == len(records), 'the number of rows', len(records), len(stored))
    readers = {
        'pyiceberg': ('typed', False, rows_of(StaticTable.from_metadata(location).scan().to_arrow())),
        'DuckDB': ('typed', False, rows_of(engine.sql('FROM iceberg_scan(?)', params=[location]).to_arrow_table())),
    }
    # The other readers need all records in the log.
    if 'compact' not in fate:
        readers |= {'parquet': ('typed', True, stored), 'ndjson': ('text', True, lines_of(query(name, 'ndjson'))), 'HTTP': ('http', True, export(name))}
    for reader, (style, is_joined, rows) in readers.items():
        for offset, ((type, value), row) in enumerate(zip(records, rows, strict=True)):
            row = json.loads(row, parse_float=Decimal) if isinstance(row, str) else row
            fields = {key: item for key, item in row.items() if not key.startswith('kafka_')}
            Reader(topic, style, is_joined, reader == 'pyiceberg').record(type, value, fields, f'{reader}: offset {offset}: ')
    if 'compact' not in fate:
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
