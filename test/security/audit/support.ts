// Events, log readers and a verifier for the audit tests.
import { must } from '../../../src/base/assert.ts'
import { createHashing } from '../../../src/platform/hashing.ts'
import type { AuditEvent } from '../../../src/security/audit/audit-event.ts'
import type { Entry } from '../../../src/security/audit/chain.ts'
import { linesOf, parseEntry } from '../../../src/security/audit/chain.ts'
import type { VerifierOptions } from '../../../src/security/audit/verifier.ts'
import { Verifier } from '../../../src/security/audit/verifier.ts'
import type { SimDisk } from '../../sim/disk.ts'

export const hashing: VerifierOptions['hashing'] = createHashing()

/** Builds an event of a user. */
export const eventOf = (user: string, fields: Partial<AuditEvent> = {}): AuditEvent => ({
  identity: {
    principal: `User:${user}`,
    host: '10.0.0.1',
    listener: 'L',
    mechanism: 'PLAIN',
    tokenId: null,
  },
  action: 'Produce',
  resource: 'Topic:orders',
  outcome: 'allowed',
  ...fields,
})

/** Returns the faults of a log. */
export function faultsOf(
  lines: readonly Uint8Array[],
  options: Partial<VerifierOptions> = {},
): readonly string[] {
  const verifier = new Verifier({
    hashing,
    keys: [],
    expected: [],
    allowsRepeats: false,
    isPartial: false,
    ...options,
  })
  for (const [at, line] of lines.entries()) verifier.add(line, String(at))
  return verifier.finish().faults
}

/** Lists the audit files of a disk. */
export const filesOn = (disk: SimDisk): string[] =>
  disk
    .paths()
    .filter((path) => path.endsWith('.jsonl'))
    .sort()

/** Returns the lines of all audit files of a disk. */
export const linesOn = (disk: SimDisk): Uint8Array[] =>
  filesOn(disk).flatMap((path) => [...linesOf(disk.peek(path))])

/** Parses lines that must be entries. */
export const entriesOf = (lines: readonly Uint8Array[]): Entry[] =>
  lines.map((line) => must(parseEntry(line), 'An entry'))
