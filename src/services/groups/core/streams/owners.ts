// The members that hold each task of a streams group, including tasks that they must still give
// up. It enforces two rules: a task is active on at most one member, and a process has at most one
// copy of a task.
import { assert } from '../../../../base/assert.ts'
import { partitionsOf } from '../consumer/reconcile.ts'
import type { StoredMember } from './records.ts'
import { Role, roleOf, subtopologyOf } from './tasks.ts'

const nameOf = (key: string, partition: number): string => `${subtopologyOf(key)}_${partition}`

/** The owners of a group's tasks. Release a member before its progress changes. */
export class Owners {
  readonly #copies = new Map<string, Map<StoredMember, Role>>()

  /** Whether the other members allow `member` to take a task in the key's role. */
  isFree(member: StoredMember, key: string, partition: number): boolean {
    for (const [owner, role] of this.#copies.get(nameOf(key, partition)) ?? []) {
      if (owner === member) continue
      if (owner.profile.processId === member.profile.processId) return false
      if (role === Role.ACTIVE && roleOf(key) === Role.ACTIVE) return false
    }
    return true
  }

  /** Returns the member on which a task is active. */
  activeOf(key: string, partition: number): StoredMember | undefined {
    for (const [owner, role] of this.#copies.get(nameOf(key, partition)) ?? []) {
      if (role === Role.ACTIVE) return owner
    }
    return undefined
  }

  claim(member: StoredMember): void {
    for (const [name, role] of copiesOf(member)) {
      const owners = this.#copies.get(name) ?? new Map<StoredMember, Role>()
      assert(!owners.has(member), 'A member has two copies of a task')
      this.#copies.set(name, owners.set(member, role))
    }
  }

  release(member: StoredMember): void {
    for (const [name] of copiesOf(member)) {
      const owners = this.#copies.get(name)
      assert(owners?.delete(member) === true, 'A member releases a task that it has not claimed')
      if (owners.size === 0) this.#copies.delete(name)
    }
  }
}

function* copiesOf({ progress }: StoredMember): Generator<readonly [name: string, role: Role]> {
  for (const holdings of [progress.assigned, progress.revoking]) {
    for (const [key, partition] of partitionsOf(holdings))
      yield [nameOf(key, partition), roleOf(key)]
  }
}
