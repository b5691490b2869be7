// Reports on a resource through its status, an event and the log. It writes only what has changed,
// so an idle operator writes nothing.
import { redactUrls } from '../../src/base/redact.ts'
import { core, isBrief, orAbsent, referenceTo, type Kube, type KubeObject } from './kube.ts'

const MESSAGE_LENGTH_MAX = 1000

/** The condition `Ready`. It is true only with the reason of that name. */
export interface Verdict {
  readonly reason: string
  readonly message: string
}

/** A custom resource. */
export interface Reported extends KubeObject {
  readonly status?: Readonly<Record<string, unknown>> & {
    readonly conditions?: readonly (Verdict & { status: string; lastTransitionTime: string })[]
  }
}

/** Writes one line of the log. */
export const log = (subject: string, message: string): void =>
  console.log(`${new Date().toISOString()} ${subject}: ${message}`)

/** Returns the verdict for an error. */
export const failure = (error: unknown): Verdict => ({
  reason: 'Failed',
  message: redactUrls(error instanceof Error ? error.message : String(error)),
})

/** Records an event. A lasting refusal, as by a quota, fails no work. */
export async function announce(kube: Kube, object: KubeObject, verdict: Verdict): Promise<void> {
  const { namespace } = kube
  const now = new Date().toISOString()
  log(`${object.kind} ${namespace}/${object.metadata.name}`, verdict.message)
  const event = {
    metadata: { generateName: `${object.kind.toLowerCase()}-` },
    involvedObject: { ...referenceTo(object), namespace },
    type: ['Failed', 'Unhealthy', 'Caution'].includes(verdict.reason) ? 'Warning' : 'Normal',
    reason: verdict.reason,
    message: verdict.message.slice(0, MESSAGE_LENGTH_MAX),
    source: { component: 'stratalog-operator' },
    firstTimestamp: now,
    lastTimestamp: now,
  }
  await kube.api.request('POST', kube.path(core('Event')), event).catch((error: unknown) => {
    if (isBrief(error)) throw error
  })
}

/** Updates the status, and announces a new verdict. An undefined field keeps its value. */
export async function report(
  kube: Kube,
  object: Reported,
  verdict: Verdict,
  fields: Readonly<Record<string, string | number | undefined>> = {},
): Promise<void> {
  const { name, generation: observedGeneration } = object.metadata
  const { reason } = verdict
  const message = verdict.message.slice(0, MESSAGE_LENGTH_MAX)
  const before = object.status?.conditions?.[0]
  const isNews = before?.reason !== reason || before.message !== message
  const values = { ...fields, observedGeneration }
  const differs = Object.entries(values).some(
    ([key, value]) => value !== undefined && object.status?.[key] !== value,
  )
  if (!isNews && !differs) return
  const status = reason === 'Ready' ? 'True' : 'False'
  const lastTransitionTime =
    before?.status === status ? before.lastTransitionTime : new Date().toISOString()
  const ready = { type: 'Ready', status, reason, message, lastTransitionTime, observedGeneration }
  const body = { status: { ...values, conditions: [ready] } }
  // The event comes first, because the next pass would not repeat it.
  if (isNews && (before !== undefined || reason !== 'Ready')) await announce(kube, object, verdict)
  await kube.api.request('PATCH', `${kube.path(object, name)}/status`, body).catch(orAbsent)
}
