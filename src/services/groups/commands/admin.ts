// Lists and deletes groups of all types. Each broker lists only the groups that it coordinates, so
// a listing queries all brokers.
import { ErrorCode } from '../../../base/error-codes.ts'
import { deleteGroups, listGroups } from '../../../manage/client/apis.ts'
import type { Client } from '../../../manage/client/client.ts'
import { check, retrying } from '../../../manage/client/retry.ts'
import type { ListedGroup } from '../../../wire/messages/16-list-groups.ts'

/** A group in a listing, and the broker that coordinates it. */
export interface GroupEntry extends ListedGroup {
  readonly coordinator: number
}

/** Lists the groups of all brokers, sorted by id. */
export const allGroups = (client: Client): Promise<GroupEntry[]> =>
  retrying(client.stopped, () => listOnce(client))

async function listOnce(client: Client): Promise<GroupEntry[]> {
  await client.metadata([])
  const lists = await Promise.all(
    client.brokers.map(async ({ nodeId }) => {
      const connection = await client.node(nodeId)
      const response = await connection.call(listGroups, {})
      check(response.errorCode, `Cannot list the groups of broker ${String(nodeId)}`)
      return response.groups.map((group) => ({ ...group, coordinator: nodeId }))
    }),
  )
  // Two brokers can list a group while it moves.
  const byId = new Map(lists.flat().map((group) => [group.groupId, group]))
  return [...byId.values()].toSorted((a, b) => (a.groupId < b.groupId ? -1 : 1))
}

/** Deletes a group without members, and its offsets. */
export async function deleteGroup(client: Client, group: string): Promise<void> {
  await retrying(client.stopped, async () => {
    const coordinator = await client.coordinatorOf(group)
    const response = await coordinator.call(deleteGroups, { groupsNames: [group] })
    const code = response.results[0]?.errorCode ?? 0
    if (code === ErrorCode.GROUP_ID_NOT_FOUND) check(code, `There is no group ${group}`)
    if (code === ErrorCode.NON_EMPTY_GROUP) {
      check(code, `Group ${group} has members; stop them first`)
    }
    check(code, `Cannot delete group ${group}`)
  })
}
