// Renders the brokers' chart with `helm template`, so that each value reaches the objects as it was
// written.
//
// Helm quotes only the text that Go's YAML would misread, and both standard schemas misread more,
// such as e123456. The output is therefore read as text, except for the forms in which Helm and
// the chart write the other types.
import { execFile } from 'node:child_process'
import { parseAllDocuments, type ScalarTag } from 'yaml'
import { jsonOf, type KubeObject } from '../kube.ts'
import type { Context } from './spec.ts'

const HELM = { timeout: 120_000, maxBuffer: 16 * 1024 * 1024 }

function scalar(name: string, test: RegExp, resolve: (text: string) => unknown): ScalarTag {
  return { tag: `tag:yaml.org,2002:${name}`, default: true, test, resolve }
}

const SCALARS = [
  scalar('null', /^(null)?$/, () => null),
  scalar('bool', /^(true|false)$/, (text) => text === 'true'),
  scalar('int', /^0[0-7]{3}$/, (text) => parseInt(text, 8)),
  scalar('float', /^-?(0|[1-9]\d{0,15})(\.\d+)?$/, Number),
]

/** Such a number was rounded when the resource was read. */
function refuseRounded(key: string, value: unknown): unknown {
  if (typeof value === 'number' && Math.abs(value) > Number.MAX_SAFE_INTEGER)
    throw new Error(`Put the value of ${key} in quotes; a number of this size would be rounded`)
  return value
}

/** Helm needs more memory than the operator, so only one runs at a time. */
let rendering: Promise<unknown> = Promise.resolve()

/** Returns the objects of a release. Throws with the chart's reason if it refuses the values. */
export async function render(
  { kube, settings }: Context,
  name: string,
  values: object,
): Promise<KubeObject[]> {
  const input = jsonOf(values, refuseRounded)
  const args = ['template', name, settings.chart, `--namespace=${kube.namespace}`, '--values=-']
  const run = (): Promise<string> =>
    new Promise((resolve, reject) => {
      const helm = execFile('helm', args, HELM, (error, out, err) => {
        const reason = err
          .replaceAll(/^Error: (execution error at \S+ )?|Use --debug.*/g, '')
          .trim()
        if (error === null) resolve(out)
        else reject(new Error(reason || error.message))
      })
      helm.stdin?.on('error', () => null).end(input)
    })
  const text = rendering.then(run, run)
  rendering = text
  const options = { schema: 'failsafe', customTags: SCALARS, uniqueKeys: false }
  return parseAllDocuments(await text, options).flatMap((one) => {
    const [cause] = one.errors
    if (cause) throw new Error(`Cannot read the chart's output: ${cause.message}`, { cause })
    return (one.toJS() as KubeObject | null) ?? []
  })
}
