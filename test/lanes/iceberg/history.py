"""Follows a table in an S3 store through merges, removed rows, expiry and a rebuild."""
import glob
import json
import os
import socket
import struct
import subprocess
import sys
import time
import urllib.request

import duckdb
from pyiceberg.catalog import load_catalog
from pyspark.sql import SparkSession

launcher, endpoint = sys.argv[1:]
ENGINES = os.environ['LANE_ENGINES']
HTTP = 'http://127.0.0.1:8080'
TABLE = 'lake.topics.t'


def call(method, path, body=None):
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(HTTP + path, data, {'content-type': 'application/json'}, method=method)
    return json.loads(urllib.request.urlopen(request).read() or 'null')


def until(what, holds):
    deadline = time.monotonic() + 180
    while not holds():
        if time.monotonic() > deadline:
            sys.exit(f'Timed out: {what}')
        time.sleep(0.2)


def same(what, found, expected):
    if found != expected:
        sys.exit(f'{what}: {found}, expected {expected}')


snapshots = lambda: call('GET', '/iceberg/v1/namespaces/topics/tables/t')['metadata']['snapshots']
has = lambda rows: [one['summary']['total-records'] for one in snapshots()[-1:]] == [str(rows)]
alter = lambda settings: call('POST', '/v1/admin/topics/t/settings', {'settings': settings})
offsets = lambda frame: sorted(row.kafka_offset for row in frame.collect())


def append(total):
    call('POST', '/v1/topics/t/records', [{'value': 'a'}, {'value': 'b'}])
    until('a commit', lambda: has(total))


def delete_records(offset):
    request = struct.pack('>hhihih1siiqi', 21, 1, 1, -1, 1, 1, b't', 1, 0, offset, 5000)
    with socket.create_connection(('127.0.0.1', 9092)) as connection:
        connection.sendall(struct.pack('>i', len(request)) + request)
        connection.recv(100)


def stream():
    options = {f'streaming-skip-{name}-snapshots': 'true' for name in ['delete', 'overwrite']}
    reader = spark.readStream.format('iceberg').options(**options).load(TABLE)
    rows = []
    return rows, reader.writeStream.foreachBatch(lambda frame, _: rows.extend(offsets(frame))).trigger(processingTime='1 second').start()


def drained(query, rows, count):
    until('the stream', lambda: len(rows) >= count or not query.isActive)
    same('The error of the stream', query.exception(), None)
    return sorted(rows)


call('PUT', '/v1/topics/t', {'partitions': 1, 'settings': {'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000'}})
jars = ','.join(glob.glob(f'{ENGINES}/jars/iceberg-*.jar'))
java = '--driver-java-options "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"'
os.environ.update(PYSPARK_SUBMIT_ARGS=f'--jars {jars} --master local[2] {java} pyspark-shell', PYSPARK_PYTHON=sys.executable)
catalog = {'': 'org.apache.iceberg.spark.SparkCatalog', '.type': 'rest', '.uri': f'{HTTP}/iceberg', '.cache-enabled': 'false'}
catalog |= {'.s3.endpoint': endpoint, '.s3.path-style-access': 'true'}
settings = {'ui.enabled': 'false', 'ui.showConsoleProgress': 'false', 'log.level': 'OFF', 'sql.shuffle.partitions': '1'}
settings |= {'executor.heartbeatInterval': '100s'} | {f'sql.catalog.lake{name}': value for name, value in catalog.items()}
spark = SparkSession.builder.config(map={f'spark.{name}': value for name, value in settings.items()}).getOrCreate()

append(2)
rows, query = stream()
for total in range(4, 20, 2):
    append(total)
# One step drops the merged file of 16 rows, and rewrites the last one.
until('a merge', lambda: any(one['summary']['operation'] == 'replace' for one in snapshots()))
delete_records(17)
until('the removal', lambda: has(1))
append(3)
line = snapshots()
first, last = line[0]['snapshot-id'], line[-1]['snapshot-id']
[removal] = [one for one in line if one['summary']['operation'] == 'overwrite']
[merge] = [one for one in line if one['summary']['operation'] == 'replace']
same('The stream', drained(query, rows, 20), list(range(20)))

span = {'start-snapshot-id': str(first), 'end-snapshot-id': str(last)}
same('An incremental scan', offsets(spark.read.format('iceberg').options(**span).load(TABLE)), list(range(2, 20)))
spark.sql("CALL lake.system.create_changelog_view(table => 'topics.t', changelog_view => 'changes')")
changes = sorted((row._change_type, row.kafka_offset) for row in spark.table('changes').collect())
same('The changelog', changes, [('DELETE', n) for n in range(17)] + [('INSERT', n) for n in range(20)])

for path in glob.glob(f'{ENGINES}/venv/lib/*/site-packages/duckdb_extension_*/**/*.duckdb_extension', recursive=True):
    duckdb.install_extension(path)
db = duckdb.connect()
keys = f"KEY_ID '{os.environ['AWS_ACCESS_KEY_ID']}', SECRET '{os.environ['AWS_SECRET_ACCESS_KEY']}'"
db.sql(f"CREATE SECRET (TYPE s3, {keys}, ENDPOINT '{endpoint.removeprefix('http://')}', URL_STYLE 'path', USE_SSL false)")
db.sql(f"ATTACH '' AS lake (TYPE iceberg, ENDPOINT '{HTTP}/iceberg', AUTHORIZATION_TYPE 'none')")
table = load_catalog('lake', type='rest', uri=f'{HTTP}/iceberg', **{'s3.endpoint': endpoint}).load_table('topics.t')
for snapshot, expected in [(merge, list(range(16))), (removal, [17])]:
    version = snapshot['snapshot-id']
    same('Spark in the past', offsets(spark.sql(f"FROM {TABLE} TIMESTAMP AS OF timestamp_millis({snapshot['timestamp-ms']}) SELECT *")), expected)
    same('DuckDB in the past', sorted(n for n, in db.sql(f'SELECT kafka_offset FROM {TABLE} AT (VERSION => {version})').fetchall()), expected)
    same('pyiceberg in the past', sorted(table.scan(snapshot_id=version).to_arrow()['kafka_offset'].to_pylist()), expected)

# The stream is idle while all snapshots with rows expire.
delete_records(18)
until('the removal', lambda: has(2))
time.sleep(1)
query.processAllAvailable()
alter({'iceberg.snapshot.retention.ms': '1000'})
until('the expiry', lambda: len(snapshots()) == 1)
alter({'iceberg.snapshot.retention.ms': None})
append(4)
same('The stream after the expiry', drained(query, rows, 22), list(range(22)))

subprocess.run([launcher, 'topic', 'rebuild-iceberg', 't'], check=True, stdout=sys.stderr)
until('the end of the stream', lambda: not query.isActive)
same('The stream after a rebuild', sorted(rows), list(range(22)))
again, query = stream()
same('A new stream', drained(query, again, 4), list(range(18, 22)))
query.stop()
same('DuckDB after a rebuild', db.sql(f'SELECT count(value) FROM {TABLE}').fetchall()[0], (4,))
print(json.dumps({'streamed': len(rows), 'changes': len(changes)}))
