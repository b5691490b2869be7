// Builds the reference pages from the descriptions in the code and from the table in test/survival.
// `npm run docs` writes the pages, and test/docs/reference.test.ts fails while one is stale. Each
// page begins with prose that a person maintains, and is generated from its marker on.
import { execFileSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import type { Command } from 'commander'
import ts from 'typescript'
import { startGateway } from '../../edge/entry/server.ts'
import { must } from '../../src/base/assert.ts'
import type { Io } from '../../src/cli/io.ts'
import { buildProgram } from '../../src/cli/program.ts'
import { services } from '../../src/cli/wiring.ts'
import { BROKER_SETTINGS } from '../../src/config/broker-settings.ts'
import { GROUP_SETTINGS, type GroupSetting } from '../../src/config/resources/group-settings.ts'
import { SUBSCRIPTION_SETTINGS } from '../../src/config/resources/subscriptions.ts'
import { INT_MAX, type Setting } from '../../src/config/setting.ts'
import { TOPIC_SETTINGS } from '../../src/config/topic-settings.ts'
import { survivalPage } from '../../test/survival/page.ts'

const root = fileURLToPath(new URL('../..', import.meta.url))
const MARKER = '<!-- `npm run docs` generates the rest of this page. -->'

const code = (text: string): string => `\`${text}\``
const codes = (names: readonly string[]): string => names.map(code).join(', ')
const sentence = (text: string): string => text.replace(/\.?$/, '.')
const aside = (parts: readonly (string | false | undefined)[]): string =>
  parts.some(Boolean) ? ` (${parts.filter(Boolean).join('; ')})` : ''
const section = (title: string, lines: readonly string[]): string =>
  `## ${title}\n\n${lines.join('\n')}\n`

const isUnlimited = (value: string): boolean =>
  Number(value) === INT_MAX || Number(value) >= Number.MAX_SAFE_INTEGER
const defaultOf = ({ default: value }: Setting): string | false =>
  value !== null && value !== '' && (isUnlimited(value) ? 'unlimited' : code(value))

/** A broker setting that only holds a default or a bound appears in the line that it applies to. */
function settings(): string {
  const line = (setting: GroupSetting): string => {
    const { name, doc, dynamic, oneOf = [], synonyms = [], bounds = {} } = setting
    const inherited = synonyms.map((one) => one.name)
    const range = Object.values<Setting>(bounds).map(
      (bound) => `${code(bound.name)} is ${defaultOf(bound)}`,
    )
    const facts = [
      defaultOf(setting),
      dynamic === true && 'dynamic',
      inherited.length > 0 && `broker: ${codes(inherited)}`,
      ...range,
    ]
    const values = oneOf.every((value) => doc.includes(value)) ? '' : ` Values: ${codes(oneOf)}.`
    return `- ${code(name)}${aside(facts)}: ${doc}${values}`
  }
  const effective = (all: readonly Setting[]): string[] =>
    all.filter(({ noEffect }) => noEffect === undefined).map(line)
  const folded = new Set(
    [...TOPIC_SETTINGS, ...GROUP_SETTINGS]
      .flatMap(({ synonyms = [], bounds = {} }: GroupSetting) => [
        ...synonyms,
        ...Object.values<Setting>(bounds),
      ])
      .map(({ name }) => name),
  )
  const ignored = [...TOPIC_SETTINGS, ...GROUP_SETTINGS, ...BROKER_SETTINGS].filter(
    ({ noEffect }) => noEffect,
  )
  return [
    section('Topics', effective(TOPIC_SETTINGS)),
    section('Groups', effective(GROUP_SETTINGS)),
    section('Client metrics', effective(SUBSCRIPTION_SETTINGS)),
    section('Brokers', effective(BROKER_SETTINGS.filter(({ name }) => !folded.has(name)))),
    section('Accepted without effect', [
      `${codes([...new Set(ignored.map(({ name }) => name))])}.`,
    ]),
  ].join('\n')
}

async function commands(): Promise<string> {
  // Building a command touches no stream.
  const program = await buildProgram('', {} as Io, services)
  const flagsOf = ({ options }: Command): string[] =>
    options.flatMap(({ long, hidden }) => (long === undefined || hidden ? [] : [long]))
  const child = (parent: Command, name: string): Command =>
    must(
      parent.commands.find((one) => one.name() === name),
      'The command exists',
    )
  const connection = flagsOf(child(child(program, 'topic'), 'delete'))
  const lines = (command: Command, path: string): string[] => {
    const flags = flagsOf(command)
    const below = command.commands.flatMap((one) => lines(one, `${path} ${one.name()}`))
    if (below.length > 0 && flags.length === 0) return below
    const shared = flags.includes('--profile') ? [...connection, '--url', '--json'] : ['--json']
    const own = flags.filter((flag) => !shared.includes(flag))
    const operands = command.registeredArguments.map((operand) => {
      const name = operand.name().toUpperCase() + (operand.variadic ? '...' : '')
      return operand.required ? name : `[${name}]`
    })
    const usage = code([path, ...operands].join(' '))
    const rest = own.length === 0 ? '' : ` ${code(own.join(' '))}`
    return [`- ${usage}: ${sentence(command.description())}${rest}`, ...below]
  }
  return [
    section('Connection flags', [code(connection.join(' '))]),
    section('All commands', [
      program.commands.map((one) => lines(one, one.name()).join('\n')).join('\n'),
    ]),
  ].join('\n')
}

interface Operation {
  readonly summary: string
  readonly parameters: readonly { readonly name: string; readonly in: string }[]
}

/** The first pattern that matches a path gives its heading. */
const AREAS: readonly (readonly [RegExp, string])[] = [
  [/^\/v1\/admin\//, 'Administration'],
  [/^\/v1\/tables/, 'Tables'],
  [/\/queues\//, 'Queues'],
  [/^\/v1\/stream\//, 'Durable Streams'],
  [/^\/iceberg\//, 'Iceberg catalog'],
  [/^\/v1\/(bucket|session|tokens|links|receipts)/, 'Bucket and access'],
  [/^\/v1\//, 'Topics and records'],
  [/^/, 'Schema registry'],
]

/** A gateway with a store has every route. A broker lacks those of the intake. */
async function routes(): Promise<string> {
  const gateway = await startGateway({
    http: { host: '127.0.0.1', port: 0 },
    store: 'memory:',
    brokers: [],
    auth: null,
    cache: null,
    environment: {},
    failed: () => undefined,
    log: () => undefined,
  })
  const { paths } = (await fetch(`http://127.0.0.1:${gateway.port}/openapi.json`)
    .then((response) => response.json())
    .finally(() => gateway.close())) as { paths: Record<string, Record<string, Operation>> }
  const areas = Map.groupBy(
    Object.entries(paths),
    ([path]) => AREAS.find(([pattern]) => pattern.test(path))?.[1] ?? '',
  )
  return Array.from(areas, ([title, entries]) => {
    const lines = entries.flatMap(([path, operations]) =>
      Object.entries(operations).map(([method, { summary, parameters }]) => {
        const names = parameters.flatMap((one) => (one.in === 'path' ? [] : [one.name]))
        const text = sentence(summary.replace(' (schema registry)', ''))
        const rest = names.length === 0 ? '' : ` ${code(names.join(' '))}`
        return `- ${code(`${method.toUpperCase()} ${path}`)}: ${text}${rest}`
      }),
    )
    return section(title, lines)
  }).join('\n')
}

const METRIC = String.raw`(stratalog|process)_\w+`

/** Most metrics are registered at their first use, so this reads the calls in the source. */
function metrics(): string {
  const found = execFileSync('git', ['grep', '-lE', `'${METRIC}'`, 'src', 'edge'], { cwd: root })
  const lines = new Set<string>()
  for (const path of String(found).trim().split('\n')) {
    const text = readFileSync(root + path, 'utf8')
    const file = ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true)
    for (const name of nodesOf(file).filter(ts.isStringLiteral)) {
      if (!new RegExp(`^${METRIC}$`).test(name.text)) continue
      const call = name.parent
      const help = ts.isCallExpression(call) ? call.arguments[1] : undefined
      if (!ts.isCallExpression(call) || help === undefined || !ts.isStringLiteral(help)) {
        throw new Error(`${path} must register ${name.text} with a literal help text`)
      }
      const labels = nodesOf(call)
        .filter(ts.isObjectLiteralExpression)
        .filter(({ parent }) => parent === call || ts.isArrayLiteralExpression(parent))
        .flatMap(({ properties }) => properties.flatMap((one) => one.name?.getText() ?? []))
      const series = name.text + (labels.length > 0 ? `{${[...new Set(labels)].join()}}` : '')
      const isHistogram = call.expression.getText().endsWith('histogram')
      lines.add(`- ${code(series)}${aside([isHistogram && 'histogram'])}: ${sentence(help.text)}`)
    }
  }
  return section('All metrics', [...lines].sort())
}

function nodesOf(node: ts.Node): ts.Node[] {
  const all = [node]
  for (const one of all) ts.forEachChild(one, (child) => void all.push(child))
  return all
}

/** The generator of each page's second part, by the page's path from the repository's root. */
export const REFERENCE: Readonly<Record<string, () => string | Promise<string>>> = {
  'docs/reference/settings.md': settings,
  'docs/reference/commands.md': commands,
  'docs/reference/routes.md': routes,
  'docs/reference/metrics.md': metrics,
  'docs/reference/survival.md': survivalPage,
}

/** Returns the text that a page of `REFERENCE` must have. */
export async function referencePage(path: string): Promise<string> {
  const [prose] = readFileSync(root + path, 'utf8').split(MARKER)
  return `${prose}${MARKER}\n\n${await must(REFERENCE[path], 'The page is generated')()}`
}

if (import.meta.main) {
  for (const path of Object.keys(REFERENCE)) writeFileSync(root + path, await referencePage(path))
}
