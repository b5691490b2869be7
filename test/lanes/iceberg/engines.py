"""Runs one engine's example from docs/guides/iceberg.md, and then sums up the lane's table with it.

`low` and `day` come from filters, so wrong statistics or partitions would change them.
"""
import contextlib
import glob
import hashlib
import io
import json
import os
import pathlib
import re
import sys

ENGINES = os.environ['LANE_ENGINES']
PAGE = pathlib.Path(__file__).parents[3] / 'docs/guides/iceberg.md'
DAY = "kafka_timestamp >= '2026-01-15T00:00:00+00:00' AND kafka_timestamp < '2026-01-16T00:00:00+00:00'"
# Only some of these days have their own files.
EARLY = "kafka_timestamp < '2025-12-02T00:00:00+00:00'"


def example(marker):
    """Runs the example that contains `marker`, checks its output, and returns its variables."""
    examples = re.findall(r'```python\n(.*?)```\s*```text\n(.*?)```', PAGE.read_text(), re.S)
    [(code, expected)] = [pair for pair in examples if marker in pair[0]]
    variables, output = {}, io.StringIO()
    with contextlib.redirect_stdout(output):
        exec(code, variables)
    if output.getvalue() != expected:
        sys.exit(f'The example prints:\n{output.getvalue()}')
    return variables


def by_sql(run, line, number):
    count = lambda rest: run(f'SELECT count(*) FROM lake.{rest}')[0]
    rows, total = run(f'SELECT count(*), sum({number.format(f"substr(md5({line}), 1, 8)")}) FROM lake.topics.events')
    parts = ['topics.events WHERE n < 1000', f'topics.events WHERE {DAY}', 'dead_letters.events', f'topics.scattered WHERE {EARLY}']
    return [rows, total, *map(count, parts)]


def duckdb():
    import duckdb

    for path in glob.glob(f'{ENGINES}/venv/lib/*/site-packages/duckdb_extension_*/**/*.duckdb_extension', recursive=True):
        duckdb.install_extension(path)
    db = example('import duckdb')['db']
    line = """concat_ws('|', kafka_partition, kafka_offset, epoch_ms(kafka_timestamp), decode(kafka_key), path, n,
        CASE WHEN tags IS NULL THEN 'none' ELSE coalesce(array_to_string(tags, ','), '') END)"""
    run = lambda sql: db.sql(sql).fetchall()[0]
    # The version hint leads to the same metadata without a catalog.
    tables = [os.path.abspath(path) for path in glob.glob('bucket/*/*/iceberg/topics')]
    hinted = sum(run(f"SELECT count(*) FROM iceberg_scan('{path}')")[0] for path in tables)
    if hinted != sum(run(f'SELECT count(*) FROM lake.topics.{name}')[0] for name in ['clicks', 'events', 'scattered']):
        sys.exit(f'The version hints lead to {hinted} rows')
    return by_sql(run, line, "('0x' || {})::BIGINT")


def pyiceberg():
    catalog = example('pyiceberg')['catalog']
    table = catalog.load_table('topics.events')
    rows = total = 0
    for batch in table.scan().to_arrow_batch_reader():
        columns = [batch[name].to_pylist() for name in ['kafka_partition', 'kafka_offset', 'kafka_key', 'path', 'n', 'tags']]
        for micros, partition, offset, key, path, n, tags in zip(batch['kafka_timestamp'].cast('int64').to_pylist(), *columns):
            line = f"{partition}|{offset}|{micros // 1000}|{key.decode()}|{path}|{n}|{'none' if tags is None else ','.join(tags)}"
            rows += 1
            total += int(hashlib.md5(line.encode()).hexdigest()[:8], 16)
    size = lambda scan: sum(task.file.file_size_in_bytes for task in scan.plan_files())
    if size(table.scan(DAY)) * 10 > size(table.scan()):
        sys.exit('One day of 30 takes over a tenth of the table')
    scans = [table.scan('n < 1000'), table.scan(DAY), catalog.load_table('dead_letters.events').scan()]
    scans.append(catalog.load_table('topics.scattered').scan(EARLY))
    return [rows, total, *(scan.to_arrow().num_rows for scan in scans)]


def spark():
    [jar] = glob.glob(f'{ENGINES}/jars/iceberg-spark-runtime-*.jar')
    settings = ['ui.enabled=false', 'ui.showConsoleProgress=false', 'log.level=ERROR', 'executor.heartbeatInterval=100s']
    options = ' '.join(f'--conf spark.{setting}' for setting in settings)
    # The optimizing compiler would take most of a short run's CPU time.
    options += ' --master local[2] --driver-java-options "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"'
    os.environ.update(PYSPARK_SUBMIT_ARGS=f'--jars {jar} {options} pyspark-shell', PYSPARK_PYTHON=sys.executable)
    session = example('SparkSession')['spark']
    line = """concat_ws('|', kafka_partition, kafka_offset, unix_millis(kafka_timestamp), string(kafka_key), path, n,
        coalesce(array_join(tags, ','), 'none'))"""
    return by_sql(lambda sql: session.sql(sql).first(), line, 'bigint(conv({}, 16, 10))')


numbers = {'duckdb': duckdb, 'pyiceberg': pyiceberg, 'spark': spark}[sys.argv[1]]()
print(json.dumps(dict(zip(['rows', 'sum', 'low', 'day', 'dead', 'scattered'], map(int, numbers)))))
