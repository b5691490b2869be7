// Finds the schemas for JSON values that name none. A broker has validated such a value against the
// version that was the latest then, which a table may see much later.
import type { SchemaSource } from '../../ports/gateway/schemas.ts'

/** Among the schemas that a conversion wants, this stands for the versions of the subject. */
export const VERSIONS = 'versions'

/** Each version can cost a value one attempt, and every job carries a copy. */
const VERSIONS_MAX = 10
const LENGTH_MAX = 2_000_000

/** A version of a subject. */
export interface Version extends SchemaSource {
  readonly version: number
}

/** The characters of a schema and its references. */
export const lengthOf = ({ text, references }: SchemaSource): number =>
  references.reduce((sum, reference) => sum + reference.text.length, text.length)

/** Returns the last versions of a subject, newest first. `find` defaults to the latest. */
export async function lastVersions(
  find: (version?: number) => Promise<Version | null>,
): Promise<Version[]> {
  const latest = await find()
  if (latest === null) return []
  const versions = [latest]
  const first = Math.max(1, latest.version - VERSIONS_MAX + 1)
  for (let at = latest.version - 1, length = 0; at >= first && length < LENGTH_MAX; at--) {
    const found = await find(at)
    if (found === null) continue
    versions.push(found)
    length += lengthOf(found)
  }
  return versions
}
