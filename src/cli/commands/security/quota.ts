// `quota alter | list` manage client quotas (KIP-546), with the flags of rpk. The broker validates
// entity types and quota names.
import { Command } from 'commander'
import { UsageError } from '../../../base/errors.ts'
import { sortedEntity } from '../../../security/quota/quota.ts'
import type { EntityData } from '../../../wire/messages/48-describe-client-quotas.ts'
import { check } from '../../../manage/client/retry.ts'
import { alterClientQuotas, describeClientQuotas } from '../../../manage/client/security-apis.ts'
import type { Io } from '../../io.ts'
import { printRows, printStatus } from '../../output.ts'
import { byteCount, keyValue } from '../../values.ts'
import { collect, withBootstrap, withClient, withListing } from '../common.ts'
import type { ListingFlags } from '../common.ts'

interface EntityFlags extends ListingFlags {
  readonly name: readonly string[]
  readonly default: readonly string[]
}

interface AlterFlags extends EntityFlags {
  readonly add: readonly string[]
  readonly delete: readonly string[]
}

const MATCH_NAME = 0
const MATCH_DEFAULT = 1

/** The `quota` command with its subcommands. */
export function quotaCommand(io: Io): Command {
  return new Command('quota')
    .description('limit users, client ids and IP addresses')
    .addCommand(alterCommand(io))
    .addCommand(listCommand(io))
}

const withEntity = (command: Command): Command =>
  command
    .option('--name <type=name>', 'user=NAME, client-id=NAME or both; or ip=ADDRESS', collect, [])
    .option('--default <type>', 'each user, client-id or ip without its own quota', collect, [])

const entityOf = (flags: EntityFlags): EntityData[] => [
  ...flags.name.map((text) => {
    const [entityType, entityName] = keyValue(text, '--name', 'user=alice')
    return { entityType, entityName }
  }),
  ...flags.default.map((entityType) => ({ entityType, entityName: null })),
]

const entityText = (entity: readonly EntityData[]): string =>
  entity.map((part) => `${part.entityType}=${part.entityName ?? '<default>'}`).join(',')

const userFirst = (entity: readonly EntityData[]): EntityData[] => sortedEntity(entity).reverse()

function parseQuota(text: string): { readonly key: string; readonly value: number } {
  const [key, amount] = keyValue(text, '--add', 'producer_byte_rate=10MB')
  const value = key.endsWith('_byte_rate') ? Math.round(byteCount(amount, key)) : Number(amount)
  if (value > 0 && Number.isFinite(value)) return { key, value }
  throw new UsageError(`${key} takes a positive number, not '${amount}'; --delete removes a quota`)
}

function alterCommand(io: Io): Command {
  const keys =
    'producer_byte_rate, consumer_byte_rate, request_percentage or connection_creation_rate'
  return withBootstrap(withEntity(new Command('alter')))
    .description('set or remove quotas; each applies per broker')
    .option('--add <key=value>', keys, collect, [])
    .option('--delete <key>', 'remove this quota', collect, [])
    .action(async (flags: AlterFlags) => {
      const entity = entityOf(flags)
      const ops = [
        ...flags.add.map(parseQuota),
        ...flags.delete.map((key) => ({ key, remove: true })),
      ]
      if (entity.length === 0 || ops.length === 0) {
        throw new UsageError(
          'Name an entity and a change, such as --name user=alice --add producer_byte_rate=10MB',
        )
      }
      const { entries } = await withClient(flags, io, (client) =>
        client.callAny(alterClientQuotas, { entries: [{ entity, ops }] }),
      )
      for (const one of entries) check(one.errorCode, 'Cannot alter the quotas', one.errorMessage)
      await printStatus(io, false, `altered the quotas of ${entityText(entity)}`)
    })
}

function listCommand(io: Io): Command {
  return withListing(withEntity(new Command('list').alias('describe')))
    .description('list quotas')
    .action(async (flags: EntityFlags) => {
      const components = entityOf(flags).map(({ entityType, entityName: match }) => ({
        entityType,
        match,
        matchType: match === null ? MATCH_DEFAULT : MATCH_NAME,
      }))
      const response = await withClient(flags, io, (client) =>
        client.callAny(describeClientQuotas, { components }),
      )
      check(response.errorCode, 'Cannot list quotas', response.errorMessage)
      const rows = (response.entries ?? []).flatMap(({ entity, values }) =>
        values.map(({ key, value }) => ({
          entity: entityText(userFirst(entity)),
          quota: key,
          value,
        })),
      )
      rows.sort((a, b) => a.entity.localeCompare(b.entity) || a.quota.localeCompare(b.quota))
      await printRows(io, rows, { json: flags.json === true, empty: 'there are no quotas' })
    })
}
