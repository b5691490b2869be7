// Runs Terraform on the lane's copy of the modules. Scenarios become files for `terraform test`,
// and the callers judge its JSON output. Terraform's own expect_failures can check neither a
// message nor a nested module. Every provider is mocked, so no request reaches a cloud.
import { execFile } from 'node:child_process'
import * as fs from 'node:fs'
import { join, relative } from 'node:path'

/** The lane's scratch directory. */
export const WORK: string = process.env['WORK'] ?? ''

/** Attributes or variables by name. */
export type Values = Readonly<Record<string, unknown>>

/** One plan or apply. The steps of a scenario share a state, and the first error ends them. */
export interface Step {
  readonly command: 'plan' | 'apply'
  readonly variables?: Values
  /** Answers of data sources, by address. */
  readonly data?: Readonly<Record<string, Values>>
}

/** The resources of a state by address, without data sources. */
export type State = ReadonlyMap<string, Values>

/** The results of a scenario. */
export interface Outcome {
  readonly errors: string[]
  /** The state after each apply. */
  readonly states: State[]
  /** The addresses that each plan would change. */
  readonly plans: string[][]
  /** The addresses that the final destroy left. */
  readonly left: string[]
}

interface Diagnostic {
  readonly severity: string
  readonly summary: string
  readonly detail: string
}

interface Module {
  readonly resources?: { address: string; mode: string; values: Values }[]
  readonly child_modules?: Module[]
}

interface Line {
  readonly '@testfile'?: string
  readonly diagnostic?: Diagnostic
  readonly test_state?: { root_module: Module }
  readonly test_plan?: { resource_changes?: { address: string; change: { actions: string[] } }[] }
  readonly test_cleanup?: { failed_resources: { instance: string }[] }
}

/** Returns the directory of the copy of `module`. */
export const folderOf = (module: string): string => join(WORK, 'terraform', module)

/** Returns the path of the lane's release archive. */
export const release = (arch: string): string => join(WORK, `stratalog-0.0.0-linux-${arch}.tar.gz`)

/** Runs a program to its end. */
export function run(
  program: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = process.env,
): Promise<{ ok: boolean; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    execFile(program, args, { env, maxBuffer: 2 ** 28 }, (error, stdout, stderr) => {
      resolve({ ok: error === null, stdout, stderr })
    })
  })
}

/** Runs a Terraform command in `module`, after init if needed. */
export async function terraform(module: string, ...args: string[]): ReturnType<typeof run> {
  const chdir = `-chdir=${folderOf(module)}`
  if (!fs.existsSync(join(folderOf(module), '.terraform'))) {
    const { ok, stderr } = await run('terraform', [chdir, 'init', '-no-color'])
    if (!ok) throw new Error(stderr)
  }
  return run('terraform', [chdir, ...args])
}

const textOf = ({ summary, detail }: Diagnostic): string => `${summary}: ${detail}`

/** Returns the errors and warnings of `terraform validate`. */
export async function validate(module: string): Promise<string[]> {
  const { stdout } = await terraform(module, 'validate', '-json', '-no-tests')
  return (JSON.parse(stdout) as { diagnostics: Diagnostic[] }).diagnostics.map(textOf)
}

/** Returns the cloud resources of `module` that Terraform deletes without waiting for `address`. */
export async function deletedDespite(module: string, address: string): Promise<string[]> {
  const { ok, stdout, stderr } = await terraform(module, 'graph')
  if (!ok) throw new Error(stderr)
  const edges = [...stdout.matchAll(/"(\S+)" -> "(\S+)"/g)]
  const waiting = new Set([address])
  for (const dependent of waiting) {
    for (const [, from, to = ''] of edges) if (from === dependent) waiting.add(to)
  }
  const nodes: string[] = stdout.match(/(?<=^ *")\S+(?=" \[label)/gm) ?? []
  if (!nodes.includes(address)) throw new Error(`The module has no ${address}`)
  return nodes.filter((node) => !waiting.has(node) && !/(^|\.)(terraform_)?data\./.test(node))
}

function runBlock({ command, variables, data = {} }: Step, index: number, base: Values): string {
  return [
    `run "step_${String(index)}" {\ncommand = ${command}\nvariables {`,
    ...Object.entries({ ...base, ...variables }).map(
      ([name, value]) => `${name} = ${JSON.stringify(value)}`,
    ),
    '}',
    ...Object.entries(data).map(
      ([target, values]) =>
        `override_data {\ntarget = ${target}\nvalues = ${JSON.stringify(values)}\n}`,
    ),
    '}\n',
  ].join('\n')
}

function mockBlock(module: string, provider: string): string {
  const mocks =
    provider === 'aws' ? folderOf('aws/tests/mocks') : join(import.meta.dirname, 'mocks', provider)
  const source = fs.existsSync(mocks) ? `source = "${relative(folderOf(module), mocks)}"` : ''
  return `mock_provider "${provider}" { ${source} }\n`
}

function resourcesOf({ resources = [], child_modules = [] }: Module): [string, Values][] {
  return resources
    .filter(({ mode }) => mode === 'managed')
    .map(({ address, values }): [string, Values] => [address, values])
    .concat(child_modules.flatMap(resourcesOf))
}

function outcomeOf(lines: readonly Line[]): Outcome {
  const outcome: Outcome = { errors: [], states: [], plans: [], left: [] }
  for (const { diagnostic, test_state: state, test_plan: plan, test_cleanup: cleanup } of lines) {
    if (diagnostic?.severity === 'error') outcome.errors.push(textOf(diagnostic))
    if (state) outcome.states.push(new Map(resourcesOf(state.root_module)))
    if (cleanup) outcome.left.push(...cleanup.failed_resources.map(({ instance }) => instance))
    if (plan) {
      const changes = plan.resource_changes?.filter(({ change }) => change.actions[0] !== 'no-op')
      outcome.plans.push(changes?.map(({ address }) => address) ?? [])
    }
  }
  return outcome
}

/** Runs each scenario from an empty state. `base` holds the variables that all steps share. */
export async function runScenarios<Name extends string>(
  module: string,
  base: Values,
  scenarios: Readonly<Record<Name, readonly Step[]>>,
): Promise<Record<Name, Outcome>> {
  const tree = await terraform(module, 'providers', '-no-color')
  if (!tree.ok) throw new Error(tree.stderr)
  const providers = new Set(tree.stdout.match(/(?<=provider\[\S+\/)(?!terraform)[\w-]+(?=\])/g))
  if (providers.size === 0) throw new Error(`No provider to mock in ${tree.stdout}`)
  // Terraform mocks only the providers that the root module names. An example omits this one.
  if (providers.has('http')) {
    const named = { terraform: { required_providers: { http: { source: 'hashicorp/http' } } } }
    fs.writeFileSync(join(folderOf(module), 'http_override.tf.json'), JSON.stringify(named))
  }
  const folder = join(folderOf(module), 'scenarios')
  fs.rmSync(folder, { recursive: true, force: true })
  fs.mkdirSync(folder)
  for (const [name, steps] of Object.entries<readonly Step[]>(scenarios)) {
    const mocks = [...providers].map((provider) => mockBlock(module, provider))
    const runs = steps.map((step, index) => runBlock(step, index, base))
    fs.writeFileSync(join(folder, `${name}.tftest.hcl`), [...mocks, ...runs].join(''))
  }
  const result = await terraform(module, 'test', '-json', '-verbose', '-test-directory=scenarios')
  if (!result.stdout.includes('"test_summary"')) throw new Error(result.stderr || result.stdout)
  const lines = result.stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as Line)
  const outcomes = Object.keys(scenarios).map((name) => [
    name,
    outcomeOf(lines.filter((line) => line['@testfile'] === `scenarios/${name}.tftest.hcl`)),
  ])
  return Object.fromEntries(outcomes) as Record<Name, Outcome>
}

/** Returns the instances of the resource at `address`, or the one instance that it names. */
export function instances(state: State | undefined, address: string): Values[] {
  return [...(state ?? [])]
    .filter(([key]) => key === address || key.startsWith(`${address}[`))
    .map(([, values]) => values)
}

/** Returns an attribute of each instance at `address`. */
export function column(state: State | undefined, address: string, name: string): unknown[] {
  return instances(state, address).map((values) => values[name])
}

/** Returns a string attribute of the instance at `address`, and throws if there is none. */
export function attribute(state: State | undefined, address: string, name: string): string {
  const value = state?.get(address)?.[name]
  if (typeof value !== 'string') throw new Error(`The state has no ${address}.${name}`)
  return value
}

/** Returns a broker's entries of permissions.json, sorted like a Terraform set. */
export function permissions(cloud: string, scope: string): string[] {
  const text = fs.readFileSync(join(folderOf('permissions'), 'permissions.json'), 'utf8')
  const table = JSON.parse(text) as Record<string, { broker: Record<string, string[]> }>
  return table[cloud]?.broker[scope]?.toSorted() ?? []
}
