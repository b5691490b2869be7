// What a bucket knows about users: their names, and which initial credentials were replaced or
// deleted. A restore lists the former, and the restored cluster never applies the latter again.
// It also keeps the revocations.
//
// Every gateway reads the bucket, so a note must not help to guess a password. A retired credential
// is therefore named by its salt alone, which every SCRAM challenge discloses anyway.
import { PersistentMap } from '../persistent-map.ts'
import { REVOKED } from './revoked.ts'
import type { SecurityImage } from './security-image.ts'
import type { StoredCredential } from './security-records.ts'

/** Marks an applied line of the initial credentials. Its value is the salt, or empty if unknown. */
export const SEEDED = 'scram/seeded/'
const RETIRED = 'scram/retired/'
const USER = 'scram/user/'
/** The value of a user whose credentials all come from the initial file. */
const INITIAL = 'initial'

/** Whether the cluster had replaced or deleted this credential before it was restored. */
export const isRetired = ({ secrets }: SecurityImage, { salt }: StoredCredential): boolean =>
  secrets.has(RETIRED + salt)

/** Whether a secret of a bucket snapshot only informs the operator. A restored cluster drops it. */
export const isUserNote = (name: string): boolean => name.startsWith(USER) || name === RETIRED

/** Returns the secrets of a bucket snapshot. */
export function userNotes({ credentials, secrets }: SecurityImage): PersistentMap<string, string> {
  const notes = PersistentMap.empty<string, string>().draft()
  const seeded = new Set<string>()
  for (const name of secrets.keys()) {
    if (name.startsWith(RETIRED)) notes.set(name, '')
    if (name.startsWith(REVOKED)) notes.set(name, secrets.get(name) ?? '')
    if (name.startsWith(SEEDED)) seeded.add(secrets.get(name) ?? '')
  }
  const unused = new Set(seeded)
  for (const user of credentials.keys()) {
    const salts = [...(credentials.get(user)?.values() ?? [])].map(({ salt }) => salt)
    notes.set(USER + user, salts.every((salt) => seeded.has(salt)) ? INITIAL : '')
    for (const salt of salts) unused.delete(salt)
  }
  // The empty salt stands for unidentified lines that an earlier version applied.
  for (const salt of unused) notes.set(RETIRED + salt, '')
  return notes.freeze()
}

/** The users of a bucket snapshot, sorted. */
export interface NotedUsers {
  /** The initial credentials file brings these back with their current passwords. */
  readonly initial: readonly string[]
  readonly others: readonly string[]
  /** Whether the cluster applied lines that it cannot recognize, and that would apply again. */
  readonly hasUnknownLines: boolean
}

/** Reads the result of `userNotes`. */
export function notedUsers({ secrets }: SecurityImage): NotedUsers {
  const names = [...secrets.keys()].filter((name) => name.startsWith(USER)).sort()
  const those = (value: string): string[] =>
    names.filter((name) => secrets.get(name) === value).map((name) => name.slice(USER.length))
  return { initial: those(INITIAL), others: those(''), hasUnknownLines: secrets.has(RETIRED) }
}
