// The coordinator's side of the contract in types.ts. It imports the code of each type of modern
// group on first use, and gives a group access to its records.
import { must } from '../../../../base/assert.ts'
import { equalBytes } from '../../../../base/bytes.ts'
import { OperatingError } from '../../../../base/errors.ts'
import type { Input, Schema } from '../../../../wire/schema.ts'
import { decodeVersioned, encodeTagged } from '../records.ts'
import type { ModernRecord } from '../records.ts'
import { slotOf } from '../shard.ts'
import type { GroupEntry } from '../shard.ts'
import type { GroupHost, GroupType, ModernPorts, ModernType } from './types.ts'

/** The types whose code this broker has imported. */
export class GroupTypes {
  readonly #ports: ModernPorts
  readonly #loaded = new Map<ModernType, GroupType>()

  constructor(ports: ModernPorts) {
    this.#ports = ports
  }

  async load(type: ModernType): Promise<void> {
    if (!this.#loaded.has(type)) this.#loaded.set(type, await this.#ports.load(type))
  }

  get(type: ModernType): GroupType {
    return must(this.#loaded.get(type), 'A type of group is loaded before its use')
  }
}

/** Creates the host of a group. Its writes collect in `staged`, with null for an unstorable one. */
export function createHost(
  entry: GroupEntry,
  ports: ModernPorts,
  staged: (ModernRecord | null)[],
): GroupHost {
  const { groupId } = entry
  const stage = (type: number, name: string | null, value: Uint8Array | null): void =>
    void staged.push({ kind: 'modern', groupId, type, name, value })
  return {
    groupId,
    topics: ports.topics,
    settings: () => ports.settings(groupId),
    put(type, name, schema, value) {
      const bytes = encodeValue(schema, value)
      if (bytes === null) staged.push(null)
      else stage(type, name, bytes)
    },
    delete: (type, name) => stage(type, name, null),
    read<T>(wanted: number, schema: Schema<T>) {
      const values = new Map<string, T>()
      for (const { type, name, value } of entry.modern?.values() ?? []) {
        if (type === wanted && value) values.set(name ?? '', decodeVersioned(schema, value))
      }
      return values
    },
  }
}

/** Returns null if a string is too long. A client's grows when U+FFFD replaces invalid bytes. */
function encodeValue<T>(schema: Schema<T>, value: Input<T>): Uint8Array | null {
  try {
    return encodeTagged(0, schema, 0, value)
  } catch (error) {
    if (error instanceof OperatingError) return null
    throw error
  }
}

/** Whether a record differs from the live one with its key. */
export function isChange({ modern }: GroupEntry, { type, name, value }: ModernRecord): boolean {
  const old = modern?.get(slotOf(type, name))?.value ?? null
  return old === null || value === null ? old !== value : !equalBytes(old, value)
}
