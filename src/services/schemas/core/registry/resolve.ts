// Decides which schema an id in a topic's record names. Brokers, commands and queries of a bucket
// all ask here.
//
// Each context has its own ids. Unless the topic names a context, an id belongs to the one whose
// subject `TOPIC-value` or `TOPIC-key` has had it, and otherwise to the default one. That claim is
// a record of the registry, and outlives the schema. A registration changes the meaning of no
// record, so only an import or an earlier release can leave a tie.
import { contextName, contextOf, subjectsOf, topicOf } from '../../ports/contexts.ts'
import type { State, Stored } from './state.ts'

/** The reader of an id. */
export interface IdReader {
  /** The context that it names, or null. */
  readonly context: string | null
  /** Without their context. */
  readonly subjects: readonly string[]
  /** Whether the default context wins a tie, as for a consumer or a topic that validates. */
  readonly prefersDefault: boolean
}

/** Without `stored` and `refusal`, the id is unknown or its schema is gone. */
export interface Resolved {
  readonly stored?: Stored | undefined
  /** Set if a writer could have meant the same id of another context. */
  readonly isContested?: boolean
  /** Set if no subject of the reader has had the id. */
  readonly isUnclaimed?: boolean
  /** A clause that says why the id has no one schema. */
  readonly refusal?: string
}

const claimsTo = (state: State, subjects: readonly string[], id: number): string[] =>
  [...state.contexts.keys()].filter((context) =>
    subjects.some((subject) => state.hasHad(context + subject, id)),
  )

/** Whether an id has, or had, the same schema in two contexts. */
function agrees(state: State, id: number, a: string, b: string): boolean {
  const both = [a, b].flatMap((context) => state.byId(context, id) ?? [])
  return both.length === 2 ? state.areAlike(both) : state.digestAt(a, id) === state.digestAt(b, id)
}

/** Returns the schema of an id. */
export function resolveId(state: State, reader: IdReader, id: number): Resolved {
  if (reader.context !== null) return { stored: state.byId(reader.context, id) }
  const claims = claimsTo(state, reader.subjects, id)
  const [own = ''] = claims
  const rivals = [...state.contexts.keys()].filter(
    (other) => other !== own && state.digestAt(other, id) && !agrees(state, id, own, other),
  )
  const isTied = rivals.some((other) => claims.includes(other))
  if (isTied && !(own === '' && reader.prefersDefault)) {
    const names = claims.map(contextName).join(' and ')
    return { refusal: `the id ${id} differs between the contexts ${names}` }
  }
  // A producer with another strategy can use any id of the default context.
  const isDoubted = claims.length === 0 ? rivals.length > 0 : rivals.includes('')
  const places = isTied || claims.length === 0 ? [own] : claims
  const [stored] = places.flatMap((context) => state.byId(context, id) ?? [])
  return { stored, isContested: isTied || isDoubted, isUnclaimed: claims.length === 0 }
}

/**
 * Returns a clause if a topic's records could change their schemas when it names the context `to`
 * in place of `from`. Null names none. Deleted schemas count, because their records may remain.
 */
export function driftOf(
  state: State,
  topic: string,
  { from, to }: Readonly<Record<'from' | 'to', string | null>>,
): string | null {
  const subjects = subjectsOf(topic)
  const idsIn = (context: string): number[] => {
    const { schemas, retired } = state.contexts.get(context) ?? {}
    return [...(schemas?.keys() ?? []), ...(retired?.keys() ?? [])]
  }
  const claims = (from === null ? [...state.contexts.keys()] : [from]).flatMap((context) =>
    idsIn(context).flatMap((id) =>
      subjects.some((subject) => state.hasHad(context + subject, id)) ? { context, id } : [],
    ),
  )
  if (from !== null && claims.length === 0 && idsIn(from).length > 0)
    return 'its ids cannot be compared without a subject'
  const changed = claims.filter(({ context, id }) => {
    const next = to === null ? claimsTo(state, subjects, id) : [to]
    return next.some((other) => !agrees(state, id, context, other))
  })
  // Only the operator can settle a tie, or say that all writers use the default context.
  const own = claims.filter(({ context }) => context === to)
  const settles = ({ id }: { readonly id: number }): boolean =>
    own.length > 0
      ? own.some((claim) => claim.id === id)
      : to === '' && state.byId(to, id) !== undefined
  if (changed[0] === undefined || (from === null && changed.some(settles))) return null
  return `the id ${changed[0].id} would no longer name the same schema`
}

/** The parameter in which a broker tells the state of the topic that a subject is named after. */
export const TOPIC_STATE = 'topicState'

/** A topic names its context, or exists without that and may have records, or else is absent. */
export type TopicState = 'named' | 'open' | 'absent'

/**
 * Returns the id of a subject's new version. `equal` has its schema under another subject. Contexts
 * count on their own, but skip each id that would change what a topic's records mean.
 */
export function idFor(
  state: State,
  subject: string,
  equal: readonly Stored[],
  topicState?: string,
): number {
  const [context, topic] = [contextOf(subject), topicOf(subject)]
  const fits = (id: number, more: Iterable<string>): boolean =>
    topic === null ||
    topicState === 'named' ||
    [...claimsTo(state, subjectsOf(topic), id), ...(topicState === 'open' ? more : [])].every(
      (other) =>
        !state.digestAt(other, id) || other === context || agrees(state, id, context, other),
    )
  const known = equal.find(({ id }) => fits(id, ['']))
  if (known !== undefined) return known.id
  let id = state.lastId(context) + 1
  while (!fits(id, state.contexts.keys())) id++
  return id
}
