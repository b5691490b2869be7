"""Runs PostgreSQL and Kafka Connect, fills and alters a table, and compares the aggregates."""
import atexit, glob, json, os, shutil, signal, socket, subprocess, sys, tempfile, time
import urllib.request
from decimal import Decimal

import duckdb
from pyiceberg.catalog import load_catalog

STRATALOG, BOOTSTRAP, HTTP, WORK, CLASSPATH = sys.argv[1:]
PG = sorted(glob.glob('/usr/lib/postgresql/*/bin'))[-1]
NINES = '9' * 27 + '.' + '9' * 10
TIMES = ['2024-02-29 12:00:00.123', '0001-01-01 00:00:00', '9999-12-31 23:59:59.999',
         '1969-12-31 23:59:59.999']
# The name, the type, the kind of comparison and the values of each column.
COLUMNS = [
    ('small', 'smallint', 'number', [-32768, 32767, 1]),
    ('amount', 'integer', 'number', [-2**31, 2**31 - 1, 7]),
    ('big', 'bigint', 'number', [-2**63, 2**63 - 1, 2**53 + 1]),
    ('price', 'numeric(10,2)', 'decimal', ['-99999999.99', '99999999.99', '0.07']),
    ('wide', 'numeric(38,10)', 'number', ['-' + NINES, '1234567890123456789.0123456789', '1e-10']),
    ('free', 'numeric', 'variable', ['1.5', '-0.000000001', '12345678901234567.891']),
    ('cash', 'money', 'money', ['-1234.56', '92233720368547.75', '0.01']),
    ('single', 'real', 'number', ['1.5', '-0.25', '1024']),
    ('ratio', 'double precision', 'float', ['1.7976931348623157e308', '-5e-324', '0.1']),
    ('flag', 'boolean', 'flag', ['true', 'false', 'true']),
    ('note', 'text', 'text', ['', '=1+1', '\U0001f600 "a"\n\\', '2024-01-01']),
    ('code', 'char(3)', 'text', ['007', 'abc']),
    ('label', 'varchar(30)', 'text', ['00123456789012345678', 'null']),
    ('uid', 'uuid', 'text', ['ffffffff-ffff-ffff-ffff-ffffffffffff', '0' * 32]),
    ('doc', 'jsonb', 'text', ['{"a": 0.12345678901234567890123}', '[]']),
    ('mood', 'mood', 'text', ['sad', 'glad']),
    ('host', 'inet', 'text', ['192.0.2.0/24', '2001:db8::/32']),
    ('raw', 'bytea', 'bytes', ['\\x00ff', '\\x', '\\xc328']),
    ('born', 'date', 'date', ['0001-01-01', '9999-12-31', '1969-12-31']),
    ('clock', 'time', 'time', ['00:00:00', '23:59:59.999999', '12:00:00.000001']),
    ('milli', 'timestamp(3)', 'milli', TIMES),
    ('micro', 'timestamp', 'micro', TIMES + ['2024-01-01 00:00:00.000001']),
    ('zoned', 'timestamptz', 'zoned', TIMES + ['2024-01-01 00:00:00.000001+05:30']),
    ('endless', 'timestamp', 'endless', ['infinity', '-infinity', '2024-01-01']),
    ('until', 'timestamptz', 'endless', ['infinity', '-infinity', '2024-01-01']),
    ('span', 'interval', 'time', ['1 day 00:00:00.000001', '-3 hours']),
    ('counts', 'bigint[]', 'list', ['{1,NULL,9007199254740993}', '{-5}']),
]
# Each change, the column that it affects, and that column's later values.
CHANGES = [
    ('ADD COLUMN extra numeric(5,1)', 'extra', ['9999.9', '-0.1']),
    ('ALTER COLUMN amount TYPE bigint', 'amount', [2**62 + 1, -2**40]),
    ('ALTER COLUMN price TYPE numeric(14,4)', 'price', ['9999999999.9999', '-0.0001']),
]
MICROS = '(extract(epoch FROM @) * 1000000)'
SIGN = "CASE WHEN @ > '9999-01-01' THEN 1 WHEN @ < '0001-01-01' THEN -1 WHEN @ = @ THEN 0 END"
# Short fractions of JSON are doubles, whose sums are not exact.
EXACT = '@::VARCHAR::DECIMAL(38, 4)'
# The compared expression in PostgreSQL, over Avro, and over JSON. JSON has no types for times.
KINDS = {
    'number': ('@', '@', '@'),
    'decimal': ('@', '@', EXACT),
    'variable': ('@', '@', None),
    'money': ('@::numeric', '@', EXACT),
    'float': ('@', '@', '@'),
    'flag': ('@::int', '@::int', '@::int'),
    'text': ('@::text COLLATE "C"', '@', '@'),
    'bytes': ('encode(@, \'hex\') COLLATE "C"', 'lower(hex(@))', 'lower(hex(from_base64(@)))'),
    'date': ("@ - '1970-01-01'", "@ - DATE '1970-01-01'", '@'),
    'time': (MICROS, '@', '@'),
    'milli': (MICROS, 'epoch_us(@)', '@ * 1000'),
    'micro': (MICROS, 'epoch_us(@)', '@'),
    'zoned': (MICROS, 'epoch_us(@)', 'epoch_us(@::TIMESTAMPTZ)'),
    'endless': (SIGN, SIGN, None),
    'list': ('(SELECT sum(n) FROM unnest(@) n)', 'list_sum(@)', 'list_sum(@)'),
}
TOPICS = {'avro': 'avro.public.things', 'json': 'json.public.things'}
folder = tempfile.mkdtemp(prefix='stratalog-lane-postgres.')
children = []


@atexit.register
def stop():
    for child, sign in reversed(children):
        child.send_signal(sign)
        child.wait()
    shutil.rmtree(folder)


def start(name, command, sign, **options):
    log = open(f'{WORK}/{name}.log', 'w')
    children.append((subprocess.Popen(command, stdout=log, stderr=log, **options), sign))


def until(what, is_done):
    deadline = time.time() + 150
    while not is_done():
        if time.time() > deadline or any(child.poll() is not None for child, _ in children):
            logs = [open(path).read()[-3000:] for path in glob.glob(f'{WORK}/*.log')]
            sys.exit('\n'.join([*logs, f'FAIL  waiting for {what}']))
        time.sleep(0.3)


def psql(sql):
    command = [f'{PG}/psql', '-XAt', '-h', folder, '-p', str(port), '-U', 'lane', 'postgres', '-c']
    return subprocess.check_output([*command, sql], text=True, env={**os.environ, 'PGTZ': 'UTC'})


def http(method, path, body=None):
    data = body and json.dumps(body).encode()
    headers = {'content-type': 'application/json'}
    return json.load(urllib.request.urlopen(
        urllib.request.Request(HTTP + path, data, headers, method=method)))


def insert():
    """Inserts each value of each column, and a row of nulls."""
    rows = [[f"'{each[at]}'" if at < len(each) else 'NULL' for each in values.values()]
            for at in range(6)]
    tuples = ', '.join(f"({', '.join(row)})" for row in rows)
    psql(f"INSERT INTO things ({', '.join(values)}) VALUES {tuples}")


def properties(name, settings):
    with open(f'{WORK}/{name}.properties', 'w') as file:
        file.writelines(f'{key}={value}\n' for key, value in settings.items())
    return file.name


def connector(name, converter):
    return properties(name, {
        'name': name, 'topic.prefix': name, 'slot.name': name, 'plugin.name': 'pgoutput',
        'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
        'database.hostname': '127.0.0.1', 'database.port': port, 'database.user': 'lane',
        'database.dbname': 'postgres', 'publication.name': 'lane',
        **{f'value.converter{key}': value for key, value in converter.items()}})


def caught_up():
    count = int(psql('SELECT count(*) FROM things'))
    until('the records', lambda: all(
        int(http('GET', f'/v1/topics/{topic}/partitions/0')['end']) == count
        for topic in TOPICS.values()))
    return count


def rows_in(namespace, topic):
    name = (namespace, topic)
    snapshot = catalog.table_exists(name) and catalog.load_table(name).current_snapshot()
    return int(snapshot.summary['total-records']) if snapshot else 0


def aggregates(form, column):
    """Returns the SQL of each aggregate by its name. `column` gives the SQL of a column."""
    found = {}
    for name, kind in kinds.items():
        if KINDS[kind][form] is None:
            continue
        value = KINDS[kind][form].replace('@', column(name))
        for function in ['count', 'min', 'max'] + ['sum'] * (kind not in ('text', 'bytes', 'float')):
            found[f'{function}_{name}'] = f'{function}({value})::text'
    return found


def select(found):
    return 'SELECT ' + ', '.join(f'{sql} AS {name}' for name, sql in found.items())


def compare(title, answer):
    def is_same(name, text):
        if text is None or kinds[name.split('_')[1]] in ('text', 'bytes'):
            return text == expected[name]
        return Decimal(text) == Decimal(expected[name])
    wrong = [name for name, text in answer.items() if not is_same(name, text)]
    print('FAIL ' if wrong or not answer else 'ok   ', f'{title}: {len(answer)} aggregates')
    for name in wrong:
        print(f'      {name} is {answer[name]!r}, not {expected[name]!r}')


def table_column(name):
    """A field has several columns after a change for which Iceberg has no promotion."""
    parts = [f'after."{field.name}"' for field in rows.schema.field('after').type
             if field.name.split('__')[0] == name and not field.name.endswith('__exact')]
    if len(parts) == 1:
        return parts[0]
    return f"coalesce({', '.join(f'{part}::DECIMAL(38, 10)' for part in parts)})"


signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
with socket.socket() as probe:
    probe.bind(('127.0.0.1', 0))
    port = probe.getsockname()[1]
# PostgreSQL refuses to run as root.
owner = {'cwd': folder, **({'user': 'nobody'} if os.geteuid() == 0 else {})}
if 'user' in owner:
    shutil.chown(folder, 'nobody')
subprocess.check_output([f'{PG}/initdb', '-N', '-A', 'trust', '-U', 'lane', '-E', 'UTF8',
                         '--locale=C', 'data'], **owner)
start('postgres', [f'{PG}/postgres', '-D', 'data', '-F', '-h', '127.0.0.1', '-p', str(port),
                   '-k', folder, '-c', 'wal_level=logical'], signal.SIGQUIT, **owner)
until('PostgreSQL', lambda: 'ready to accept' in open(f'{WORK}/postgres.log').read())
values = {name: each for name, _, _, each in COLUMNS}
kinds = {name: kind for name, _, kind, _ in COLUMNS} | {'extra': 'decimal'}
definitions = ', '.join(f'{name} {type}' for name, type, _, _ in COLUMNS)
psql(f"""CREATE TYPE mood AS ENUM ('sad', 'glad');
    CREATE TABLE things (id serial PRIMARY KEY, {definitions});
    CREATE PUBLICATION lane FOR TABLE things""")
insert()

for topic in TOPICS.values():
    settings = {'iceberg.enable': 'true', 'iceberg.commit.interval.ms': '1000'}
    http('PUT', f'/v1/topics/{topic}', {'partitions': 1, 'settings': settings})
JSON = 'org.apache.kafka.connect.json.JsonConverter'
worker = properties('worker', {
    'bootstrap.servers': BOOTSTRAP, 'listeners': 'http://127.0.0.1:0', 'key.converter': JSON,
    'value.converter': JSON, 'offset.storage.file.filename': f'{WORK}/offsets',
    'plugin.discovery': 'service_load'})
start('connect', [
    'java', '-Xmx512m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Duser.timezone=UTC',
    '-Dorg.slf4j.simpleLogger.defaultLogLevel=warn',
    '-cp', CLASSPATH, 'org.apache.kafka.connect.cli.ConnectStandalone', worker,
    connector('avro', {'': 'RegistryConverter', '.schema.registry.url': HTTP}),
    connector('json', {'': JSON, '.schemas.enable': 'false', '.decimal.format': 'NUMERIC'}),
], signal.SIGKILL)
# The first rows come from the snapshot, and all others from the write-ahead log.
caught_up()
insert()
for change, name, later in CHANGES:
    caught_up()
    psql(f'ALTER TABLE things {change}')
    values[name] = later
    insert()
count = caught_up()
expected = json.loads(psql(f'SELECT to_json(t) FROM ({select(aggregates(0, str))} FROM things) t'))

catalog = load_catalog('lake', type='rest', uri=f'{HTTP}/iceberg')
for topic in TOPICS.values():
    until('the table', lambda: rows_in('topics', topic) + rows_in('dead_letters', topic) == count)
    print('FAIL ' if rows_in('dead_letters', topic) else 'ok   ', f'{topic} has no dead letter')

brokers = ['--bootstrap', BOOTSTRAP, '--url', HTTP]
store = ['--store', f'file://{WORK}/bucket']
for form, (name, topic) in enumerate(TOPICS.items(), 1):
    sql = f'{select(aggregates(form, lambda column: f"after.{column}"))} FROM "{topic}"'
    for source, flags in {'brokers': brokers, 'bucket': store, 'both': store + brokers}.items():
        done = subprocess.run([STRATALOG, 'query', sql, '--format', 'ndjson', *flags],
                              stdout=subprocess.PIPE)
        compare(f'query of {name} from {source}', json.loads(done.stdout or '{}'))

rows = catalog.load_table(('topics', TOPICS['avro'])).scan().to_arrow()
duckdb.sql("SET TimeZone = 'UTC'")
found = aggregates(1, table_column)
compare('Iceberg table', dict(zip(found, duckdb.sql(f'{select(found)} FROM rows').fetchall()[0])))
