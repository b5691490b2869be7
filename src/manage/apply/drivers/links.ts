// Reads and writes the definitions of links. A pause, a promotion and a failover are decisions of
// the moment, so files never undo them: a link that no longer copies counts as matching.
import { ErrorCode } from '../../../base/error-codes.ts'
import { decodeValues, encodeValues } from '../../../cluster/member/forward/plain-data.ts'
import { lastCopies } from '../../../services/links/core/problems.ts'
import { DEFAULT_OPTIONS, selects } from '../../../services/links/core/requests.ts'
import type { Copies, LinkStatus } from '../../../services/links/ports/links.ts'
import { linksRequest, linksResponse } from '../../../wire/links.ts'
import { operation } from '../../../kafka-connection/dialer.ts'
import type { Client } from '../../client/client.ts'
import { check } from '../../client/retry.ts'
import {
  isCreation,
  SECRET_FIELD,
  type Change,
  type Driver,
  type Fields,
  type Run,
} from '../model.ts'
import { refuseLoss, send } from './batches.ts'

const LINKS = operation(linksRequest, linksResponse)

/** Returns the options that differ from their defaults, each as JSON. */
export function linkFields(options: object): Fields {
  const defaults = new Map<string, unknown>(Object.entries(DEFAULT_OPTIONS))
  const all = Object.entries(options).map(([name, value]) => [name, JSON.stringify(value)] as const)
  return Object.fromEntries(
    all.filter(([name, text]) => text !== JSON.stringify(defaults.get(name))),
  )
}

/** Reverses `linkFields`. */
export const linkOptions = (fields: Fields): object =>
  Object.fromEntries(
    Object.entries(fields).map(([name, text]) => [name, JSON.parse(text) as unknown]),
  )

/** A stopped topic without partitions is not the link's: it is missing, or this cluster's own. */
const mirrorsOf = ({ topics, options }: LinkStatus): string[] =>
  topics
    .filter(({ state, partitions }) => /mirror|frozen|stopped/.test(state) && partitions > 0)
    .map(({ name }) => name)
    .filter((name) => !selects(options.sharedTables, name))

/** Tells why a link copies less than its definition says. */
function warningOf({ name, state, problem, topics }: LinkStatus): string | undefined {
  if (state !== 'active') return `it is ${state}, which files do not undo`
  const stopped = topics.find((one) => one.problem !== null)
  const cause = problem?.cause ?? (stopped && `${stopped.name}: ${stopped.problem?.cause}`)
  return cause && `${cause}; see 'stratalog link status ${name}'`
}

/** Asks what follows the links. Older brokers name nothing, and nor do those that refuse. */
export async function readCopies(client: Client): Promise<Copies> {
  const none = { acls: [], settings: [] }
  if (!(await client.node(client.brokers[0]?.nodeId ?? -1)).serves(LINKS)) return none
  const body = encodeValues([{ action: 'copies', name: '' }])
  const { errorCode, errorMessage, body: result } = await client.callAny(LINKS, { body })
  const { INVALID_REQUEST, CLUSTER_AUTHORIZATION_FAILED } = ErrorCode
  if (errorCode === INVALID_REQUEST || errorCode === CLUSTER_AUTHORIZATION_FAILED) return none
  check(errorCode, 'Cannot ask the links what they have copied', errorMessage)
  return decodeValues(result)[0] as Copies
}

function requestOf({ name, item, state, edits }: Change): object {
  if (item === undefined) return { action: 'delete', name }
  // New credentials make the brokers try the source, which may be down.
  const secret = edits.some(({ field }) => field === SECRET_FIELD) ? item.secret : undefined
  return {
    action: state === undefined ? 'create' : 'alter',
    name,
    options: { ...DEFAULT_OPTIONS, ...linkOptions(item.fields) },
    ...(secret !== undefined && { credentials: JSON.parse(secret) as unknown }),
  }
}

async function order(run: Run, changes: readonly Change[], dryRun: boolean): Promise<void> {
  for (const change of changes) {
    const body = encodeValues([{ ...requestOf(change), dryRun }])
    await send(run, [change], async () => [await run.client.callAny(LINKS, { body })])
  }
}

async function list(client: Client): Promise<LinkStatus[]> {
  const broker = await client.node(client.brokers[0]?.nodeId ?? -1)
  if (!broker.serves(LINKS)) return []
  const response = await broker.call(LINKS, { body: encodeValues([{ action: 'list', name: '' }]) })
  check(response.errorCode, 'Cannot list links', response.errorMessage)
  return decodeValues(response.body)[0] as LinkStatus[]
}

/** Deletions also reach the mirrors that have outlived their source, which are the last copies. */
async function checkDeletions(run: Run, change: Change): Promise<void> {
  const { name, item, state, edits } = change
  if (state === undefined || item === undefined) return
  if (edits.some(({ field, to }) => field === 'deletions' && to))
    refuseLoss(run, change, 'deletions', "following the source's earlier deletions")
  else if (edits.some(({ field }) => field === 'topics')) {
    const status = (await list(run.client)).find((link) => link.name === name)
    const doomed = status && lastCopies(status, { ...DEFAULT_OPTIONS, ...linkOptions(item.fields) })
    if (doomed?.length)
      refuseLoss(run, change, 'topics', `selecting the last copies of ${doomed.join(', ')}`)
  }
}

/** Links. Their deletion ends the copy, so it needs consent. */
export const links: Driver = {
  holdsData: true,
  renewsId: isCreation,
  async read({ client }, wanted) {
    return (await list(client)).flatMap((link) => {
      const { name, state, options } = link
      const found = {
        type: 'link',
        name,
        id: String(link.createdMs),
        warning: warningOf(link),
      } as const
      if (state === 'active' || state === 'paused')
        return { ...found, fields: linkFields(options), mirrors: mirrorsOf(link) }
      const fields = state === 'deleted' ? undefined : wanted?.get(name)?.fields
      return fields === undefined ? [] : { ...found, fields, hasSecret: true }
    })
  },
  async check(run, changes) {
    for (const change of changes) await checkDeletions(run, change)
    const broker = await run.client.node(run.client.brokers[0]?.nodeId ?? -1)
    if (broker.serves(LINKS)) await order(run, changes, true)
    else for (const change of changes) run.fail(change, 'these brokers have no links; upgrade them')
  },
  write: (run, changes) => order(run, changes, false),
}
