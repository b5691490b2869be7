// Lines to paste into a shell or a query engine. Names and URLs are quoted for each language. The
// lines never contain a credential.

/** Appends words to a command, quoted for a POSIX shell where they need it. */
export const shellLine = (command: string, ...words: readonly string[]): string =>
  [
    command,
    ...words.map((word) =>
      /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`,
    ),
  ].join(' ')

/** Returns the command that changes a setting of a topic. */
export const alterLine = (topic: string, setting: string): string =>
  shellLine('stratalog', 'topic', 'alter', topic, '--config', setting)

/** The variable, or in SQL the text to replace, for an API key or a token. */
export const TOKEN = 'STRATALOG_TOKEN'

/** The engines that have lines. */
export const ENGINES = ['DuckDB', 'pyiceberg', 'Spark'] as const

/** A table in a gateway's catalog. */
export interface Lake {
  /** The catalog's URL. */
  readonly catalog: string
  readonly namespace: 'topics' | 'dead_letters'
  readonly topic: string
  readonly isSecured: boolean
  /** The URL of the table's files. */
  readonly location: string
}

/** The packages and options with which engines read a store, by the scheme of its URL. */
const STORES: Readonly<Record<string, { bundle: string; extra: string; secret: string }>> = {
  s3: { bundle: 'aws', extra: '', secret: 's3, PROVIDER credential_chain' },
  gs: { bundle: 'gcp', extra: '', secret: "gcs, KEY_ID 'HMAC_KEY', SECRET 'HMAC_SECRET'" },
  abfss: { bundle: 'azure', extra: ',adlfs', secret: 'azure, PROVIDER credential_chain' },
}
const storeOf = ({ location }: Lake) => STORES[location.split(':')[0] ?? '']

const quoted = (mark: string, text: string): string =>
  mark + text.replaceAll(mark, mark + mark) + mark
/** JSON's strings are Python's too. */
const python = (text: string): string => JSON.stringify(text)

function duckdb(lake: Lake): string[] {
  const { catalog, namespace, topic, isSecured } = lake
  const secret = storeOf(lake)?.secret
  // Only DuckDB's own shell has `getenv`.
  const login = isSecured ? `TOKEN '${TOKEN}'` : "AUTHORIZATION_TYPE 'none'"
  const table = `lake.${namespace}.${quoted('"', topic)}`
  return [
    ...(secret ? [`CREATE SECRET (TYPE ${secret});`] : []),
    `ATTACH '' AS lake (TYPE iceberg, ENDPOINT ${quoted("'", catalog)}, ${login});`,
    namespace === 'topics'
      ? `SELECT * FROM ${table} LIMIT 10;`
      : `SELECT reason, count(*) FROM ${table} GROUP BY reason;`,
  ]
}

function pyiceberg(lake: Lake): string[] {
  const { catalog, namespace, topic, isSecured } = lake
  const login = isSecured ? `, token=os.environ["${TOKEN}"]` : ''
  return [
    `# pip install 'pyiceberg[pyarrow,pandas${storeOf(lake)?.extra ?? ''}]'`,
    `${isSecured ? 'import os\n' : ''}from pyiceberg.catalog import load_catalog\n`,
    `catalog = load_catalog("lake", type="rest", uri=${python(catalog)}${login})`,
    // As one string, a name would be split at its dots.
    `table = catalog.load_table((${python(namespace)}, ${python(topic)}))`,
    'print(table.scan(limit=10).to_pandas())',
  ]
}

function spark(lake: Lake): string[] {
  const { catalog, namespace, topic, isSecured } = lake
  const cloud = storeOf(lake)?.bundle
  const names = ['iceberg-spark-runtime-4.1_2.13', ...(cloud ? [`iceberg-${cloud}-bundle`] : [])]
  const config = (name: string, value: string): string =>
    `    .config("spark.sql.catalog.lake${name}", ${value})`
  return [
    `# spark-submit --packages ${names.map((name) => `org.apache.iceberg:${name}:1.12.0`).join()}`,
    `${isSecured ? 'import os\n' : ''}from pyspark.sql import SparkSession\n`,
    'spark = (\n    SparkSession.builder',
    config('', '"org.apache.iceberg.spark.SparkCatalog"'),
    config('.type', '"rest"'),
    config('.uri', python(catalog)),
    ...(isSecured ? [config('.token', `os.environ["${TOKEN}"]`)] : []),
    '    .getOrCreate()\n)',
    `spark.table(${python(`lake.${namespace}.${quoted('`', topic)}`)}).show(10)`,
  ]
}

/** Returns the lines that show some rows of a table. */
export const linesFor = (engine: (typeof ENGINES)[number], lake: Lake): string =>
  ({ DuckDB: duckdb, pyiceberg, Spark: spark })[engine](lake).join('\n')
