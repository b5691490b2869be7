// Tests loading Kafka's server.properties: translation, syntax and encodings.
import { describe, expect, test } from 'vitest'
import { UsageError } from '../../src/base/errors.ts'
import { ignoredReason } from '../../src/config/kafka/names.ts'
import { loadSettings } from '../../src/config/load.ts'
import { readProperties } from '../../src/config/properties.ts'
import { parseSettings, readSettingsFile } from '../../src/config/settings-file.ts'

const read = (path: string, text: string) =>
  loadSettings({ file: { path, content: parseSettings({ path, text }) } })

/** Apache Kafka's default configuration, without comments. */
const COMBINED = `
process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093
inter.broker.listener.name=PLAINTEXT
advertised.listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL
num.network.threads=3
num.io.threads=8
socket.request.max.bytes=104857600
log.dirs=kraft-combined-logs
num.partitions=4
num.recovery.threads.per.data.dir=1
transaction.state.log.min.isr=1
log.retention.hours=168
`

describe("Kafka's server.properties", () => {
  test('applies supported settings and warns about the rest', () => {
    const { values, warnings } = read('server.properties', COMBINED)
    expect(Object.fromEntries(values)).toEqual({
      'advertised.listeners': 'PLAINTEXT://localhost:9092',
      'data.dir': 'kraft-combined-logs',
      'listener.security.protocol.map': 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL',
      listeners: 'PLAINTEXT://127.0.0.1:9092',
      'log.retention.hours': '168',
      'node.id': '1',
      'num.partitions': '4',
      'socket.request.max.bytes': '104857600',
      'transaction.state.log.min.isr': '1',
    })
    const about = (name: string) => warnings.find((warning) => warning.includes(` ${name} `))
    expect(about('num.network.threads')).toMatch('one process is one thread')
    expect(about('process.roles')).toMatch('(in server.properties)')
    expect(warnings).toHaveLength(7)
  })

  test.each([
    ['broker.id=5', { 'node.id': '5' }, 0],
    ['broker.id=-1', {}, 0],
    ['broker.id=5\nnode.id=5', { 'node.id': '5' }, 1],
    ['log.dir=a', { 'data.dir': 'a' }, 0],
    ['log.dir=a\nlog.dirs=b', { 'data.dir': 'b' }, 1],
    ['log.dirs=a,b,c', { 'data.dir': 'a' }, 1],
    ['zookeeper.connect=zk:2181/kafka', {}, 1],
    ['listeners=A://[::1]:1,B://[::1]:2', { listeners: 'A://[::1]:1,B://[::1]:2' }, 0],
    ['listener.name.internal.ssl.provider=k', {}, 1],
  ])('%s', (text, values, warnings) => {
    const loaded = read('server.properties', text)
    expect(Object.fromEntries(loaded.values)).toEqual(values)
    expect(loaded.warnings).toHaveLength(warnings)
  })

  test.each([
    ['num.partitons=3', 'did you mean num.partitions?'],
    ['num.network.thread=3', 'did you mean num.network.threads?'],
    ['log.dirs=', 'names no directory'],
    ['num.partitions=0', 'at least 1'],
    ['listeners=PLAINTEXT://:9092', 'network.unauthenticated.allow=true'],
  ])('%s is an error: %s', (text, message) => {
    expect(() => read('server.properties', text)).toThrow(message)
  })

  test.each([
    ['replica.selector.class', 'client.rack'],
    ['max.request.size', 'message.max.bytes'],
  ])('the warning about %s names %s', (name, replacement) => {
    expect(read('server.properties', `${name}=1`).warnings).toEqual([
      expect.stringContaining(replacement),
    ])
  })

  test('Kafka names are recognized in every source', () => {
    const environment = { STRATALOG_LOG_DIRS: 'a', STRATALOG_NUM_IO_THREADS: '4' }
    const { values, warnings } = loadSettings({ environment, flags: ['zookeeper.connect=x'] })
    expect(values.get('data.dir')).toBe('a')
    expect(warnings).toHaveLength(2)
    expect(ignoredReason('num.partitions')).toBeNull()
  })
})

/** The expected entries are those that java.util.Properties.load returns. */
test.each([
  ['a=b', [['a', 'b']]],
  ['a:b', [['a', 'b']]],
  ['a b', [['a', 'b']]],
  ['a = b', [['a', 'b']]],
  ['  a\t:\f b  ', [['a', 'b']]],
  ['a==b', [['a', '=b']]],
  ['a= =b', [['a', '=b']]],
  ['a', [['a', '']]],
  ['a=', [['a', '']]],
  ['a=b=c:d e', [['a', 'b=c:d e']]],
  ['#x=y\n!x=y\n  # z\na=b#c', [['a', 'b#c']]],
  ['a=b,\\\n   c,\\\r\n\td', [['a', 'b,c,d']]],
  ['a=b\\\\\nc=d', [['a', 'b\\'], ['c', 'd']]], // prettier-ignore
  ['a=b\\\n#c', [['a', 'b#c']]],
  ['a=b\\', [['a', 'b']]],
  ['a\\=b\\:c\\ d=e', [['a=b:c d', 'e']]],
  ['a=\\u00fc\\t\\n\\q\\\\', [['a', 'ü\t\nq\\']]],
  ['a=1\r\nb=2\rc=3\n\n', [['a', '1'], ['b', '2'], ['c', '3']]], // prettier-ignore
  ['a=1\na=2', [['a', '1'], ['a', '2']]], // prettier-ignore
])('readProperties() of %j', (text, entries) => {
  expect([...readProperties(text)].map(({ name, value }) => [name, value])).toEqual(entries)
})

describe('a settings file', () => {
  const latin1 = (text: string) => Uint8Array.from(text, (letter) => letter.charCodeAt(0))
  const utf16 = (text: string) => Uint8Array.from(Buffer.from(`\ufeff${text}`, 'utf16le'))
  const utf8 = (text: string) => new TextEncoder().encode(text)
  const labelIn = (path: string, bytes: Uint8Array): string | undefined =>
    loadSettings({ file: readSettingsFile(path, bytes) }).values.get('host.label')

  test.each([
    ['conf.yaml', utf8('host.label: grün\nnode.id: 3')],
    ['conf.yaml', utf8('\ufeffhost.label: grün\r\nnode.id: 3\r\n')],
    ['conf.yaml', utf16('host.label: grün\r\nnode.id: 3\r\n')],
    ['conf.json', utf8('\ufeff{"host.label": "grün"}')],
    ['conf.txt', utf8('\ufeffhost.label=grün\r\nnode.id=3\r\n')],
    ['a.properties', utf16('host.label=grün\r\n')],
    ['a.properties', latin1('host.label=grün\n')],
    ['a.properties', utf8('host.label: gr\\u00fcn\n')],
    ['a.properties', utf8('host:\n  label: grün\n')],
    ['conf.yaml', utf8('# Labels\rhost.label: grün\rnode.id: 3\r')],
    ['a.properties', utf8('# Labels\rhost.label=grün\rnode.id=3\r')],
    ['conf.yaml', Uint8Array.from([...latin1('# f\xfcr uns\n'), ...utf8('host.label: grün\n')])],
    ['a.properties', Uint8Array.from([...latin1('# \x84x\x93\n'), ...utf8('host.label=grün\n')])],
  ])('%s is read in common encodings (%#)', (path, bytes) => {
    expect(labelIn(path, bytes)).toBe('grün')
  })

  test.each([
    ['conf.yaml', latin1('host.label: grün'), 'byte 14 is FC'],
    ['a.properties', latin1('host.label=\x84x\x93'), 'byte 11 is 84'],
    ['conf.yaml', utf16('host.label: x').subarray(2), 'UTF-16 without a byte order mark'],
  ])('%s in another encoding is refused with its cause (%#)', (path, bytes, cause) => {
    expect(() => readSettingsFile(path, bytes)).toThrow(UsageError)
    expect(() => readSettingsFile(path, bytes)).toThrow(cause)
  })

  test('Latin-1 properties load with a warning', () => {
    const file = readSettingsFile('a.properties', latin1('host.label=grün'))
    const [warning] = loadSettings({ file }).warnings
    expect(warning).toMatch(
      'a.properties is read in Latin-1, as Java does, because it is not UTF-8',
    )
    const access = () => readSettingsFile('a.properties', latin1('ü'), { allowsProperties: false })
    expect(access).toThrow('not UTF-8')
  })

  test('variables and arguments that were not UTF-8 are refused', () => {
    const environment = { STRATALOG_HOST_LABEL: 'gr\ufffdn' }
    expect(() => loadSettings({ environment })).toThrow('not UTF-8 (from STRATALOG_HOST_LABEL)')
    expect(() => loadSettings({ flags: ['host.label=gr\ufffdn'] })).toThrow('not UTF-8')
  })
})
