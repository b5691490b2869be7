// Reads the history of a subject from the records of its deletions. changes.ts writes them, and
// ports/lineage.ts lists what they mean. The text of a schema plays no part here, and neither does
// the presence of a deleted version.
import { contextOf, qualified } from '../../ports/contexts.ts'
import { ranked, type Ancestor, type Standing } from '../../ports/lineage.ts'
import type { RegisteredSchema } from '../../ports/schemas.ts'
import type { State, Stored } from './state.ts'

function standingsIn(state: State, subject: string): (id: number) => Standing {
  const live = state.versions(subject)
  const known = new Map<number, Standing>(live.map(({ stored }) => [stored.id, 'kept']))
  return (id) => {
    const path = new Set<number>()
    let at: unknown = id
    while (typeof at === 'number' && !known.has(at) && !path.has(at)) {
      path.add(at)
      at = state.departures.get(subject)?.get(at)?.heir
    }
    const otherwise = at === 'none' && live.length === 0 ? 'kept' : 'unknown'
    const standing = at === 'withdrawn' ? at : (known.get(at as number) ?? otherwise)
    for (const each of path) known.set(each, standing)
    return standing
  }
}

/** Returns all schemas that a subject has or had, oldest first. */
export function lineageOf(state: State, subject: string): Ancestor[] {
  const gone = state.departures.get(subject)
  const others = state
    .versions(subject, true)
    .flatMap(({ version, stored: { id } }) => (gone?.has(id) ? [] : { id, version }))
  return ranked([...(gone?.values() ?? []), ...others], standingsIn(state, subject))
}

/**
 * Returns what a topic with these subjects makes of a schema, which a GUID can give several ids.
 * If its own subjects never had the schema, all others must agree on the standing.
 */
export function descentOf(
  state: State,
  subjects: readonly string[],
  schemas: readonly Stored[],
): Partial<Pick<RegisteredSchema, 'id' | 'owner' | 'standing'>> {
  for (const { context, id } of schemas) {
    const owner = subjects
      .map((at) => qualified(context, at))
      .find((at) => contextOf(at) === context && state.hasHad(at, id))
    if (owner !== undefined) return { id, owner, standing: standingsIn(state, owner)(id) }
  }
  if (schemas[0] === undefined) return {}
  const { id, versions } = schemas[0]
  const present = [...versions].sort((a, b) => Number(a.isDeleted) - Number(b.isDeleted))
  const owners = [...present.map(({ subject }) => subject), ...state.formerOwners(schemas[0])]
  const [standing, other] = new Set(owners.map((owner) => standingsIn(state, owner)(id)))
  return { id, owner: owners[0], standing: other === undefined ? standing : 'unknown' }
}
