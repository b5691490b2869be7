// `cluster verify` makes every broker scrub its files now, and the leaders compare their replicas.
// The brokers do the work. They stop it soon after this command has stopped polling.
import { Command } from 'commander'
import { KafkaError, OperatingError, asError } from '../../../base/errors.ts'
import { ErrorCode } from '../../../base/error-codes.ts'
import { MiB } from '../../../base/units.ts'
import type { ScrubFinding, VerifyReplicasResponse } from '../../../wire/verify.ts'
import { verifyReplicas } from '../../../manage/client/apis.ts'
import type { Client } from '../../../manage/client/client.ts'
import { clusterMetadata } from '../../../manage/client/admin/cluster.ts'
import { check, isRetriable, pause } from '../../../manage/client/retry.ts'
import { CheckFailedError, type Io } from '../../io.ts'
import { withClient, withListing, type ListingFlags } from '../common.ts'
import { printJson, printTable } from './shared.ts'

const POLL_MS_MIN = 20
const POLL_MS_MAX = 1000
const PROGRESS_MS = 2000

/** The last response of one broker. */
interface BrokerScrub {
  readonly broker: number
  response: VerifyReplicasResponse | null
  /** Why the broker has no result, or null. */
  error: string | null
}

/** The `cluster verify` command. */
export function verifyCommand(io: Io): Command {
  return withListing(new Command('verify'))
    .description('read all files and compare the replicas now; exit 3 on damage')
    .argument('[topic]', 'verify only this topic')
    .action((topic: string | undefined, flags: ListingFlags) =>
      withClient(flags, io, async (client) => {
        await report(io, flags, await scrubAll(client, io, topic ?? null))
      }),
    )
}

async function scrubAll(client: Client, io: Io, topic: string | null): Promise<BrokerScrub[]> {
  const { image } = await clusterMetadata(client)
  if (topic !== null && image.topicByName(topic) === undefined) {
    throw new KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, `Topic ${topic} does not exist`)
  }
  const scrubs = image.brokers().map(({ id }): BrokerScrub => {
    return { broker: id, response: null, error: image.isLive(id) ? null : 'The broker is down' }
  })
  let shownMs = -Infinity
  const show = async (): Promise<void> => {
    if (performance.now() - shownMs < PROGRESS_MS) return
    shownMs = performance.now()
    const { replicas, replicasDone, mebibytes } = totalsOf(scrubs)
    await io.err.write(`verified ${replicasDone} of ${replicas} replica(s), ${mebibytes} MiB\n`)
  }
  const isRunning = ({ error, response }: BrokerScrub): boolean =>
    error === null && response?.isDone !== true
  for (let pollMs = POLL_MS_MIN; ; pollMs = Math.min(POLL_MS_MAX, pollMs * 1.5)) {
    await Promise.all(scrubs.filter(isRunning).map((scrub) => poll(client, scrub, topic)))
    // An interrupt closes the connections, which must not look like an outage.
    if (io.stopped.aborted) throw new OperatingError('retry', 'The command was interrupted')
    if (!scrubs.some(isRunning)) return scrubs
    await show()
    await pause(pollMs, io.stopped)
  }
}

async function poll(client: Client, scrub: BrokerScrub, topic: string | null): Promise<void> {
  try {
    const request = { topic, scrubId: scrub.response?.scrubId ?? -1 }
    const response = await (await client.node(scrub.broker)).call(verifyReplicas, request)
    const { errorCode, errorMessage } = response
    if (errorCode === ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
      check(errorCode, 'Cannot verify the cluster', errorMessage)
    if (errorCode === ErrorCode.NONE) scrub.response = response
    else scrub.error = errorMessage ?? `Error code ${errorCode}`
  } catch (error) {
    if (!isRetriable(error)) throw error
    // An older broker closes the connection.
    scrub.error = `The broker is unreachable, or too old to verify: ${asError(error).message}`
  }
}

function totalsOf(scrubs: readonly BrokerScrub[]) {
  const sum = (field: 'replicas' | 'replicasDone' | 'bytesRead'): number =>
    scrubs.reduce((total, { response }) => total + (response?.[field] ?? 0), 0)
  const bytesRead = sum('bytesRead')
  const mebibytes = (bytesRead / MiB).toFixed(1)
  return { replicas: sum('replicas'), replicasDone: sum('replicasDone'), bytesRead, mebibytes }
}

/** A leader and the outvoted broker may both report a file. Its own broker knows its state. */
function findingsOf(scrubs: readonly BrokerScrub[]): ScrubFinding[] {
  const findings = new Map<string, ScrubFinding>()
  for (const { broker, response } of scrubs) {
    for (const finding of response?.findings ?? []) {
      const key = `${finding.broker} ${finding.topic} ${finding.partition} ${finding.path}`
      if (finding.broker === broker || !findings.has(key)) findings.set(key, finding)
    }
  }
  return [...findings.values()]
}

async function report(io: Io, flags: ListingFlags, scrubs: readonly BrokerScrub[]): Promise<void> {
  const { replicasDone: replicas, bytesRead, mebibytes } = totalsOf(scrubs)
  const placeOf = ({ topic, partition }: Pick<ScrubFinding, 'topic' | 'partition'>) =>
    topic === '' ? { topic: null, partition: null } : { topic, partition }
  const damage = findingsOf(scrubs).map(({ broker, path, state, reason, ...place }) => ({
    broker: broker < 0 ? null : broker,
    ...placeOf(place),
    file: path === '' ? null : path,
    state,
    reason,
  }))
  const skipped = scrubs.flatMap(({ broker, error, response }) =>
    (error === null
      ? (response?.omissions ?? [])
      : [{ topic: '', partition: -1, reason: error }]
    ).map(({ reason, ...place }) => ({ broker, ...placeOf(place), reason })),
  )
  const brokers = scrubs.filter(({ error }) => error === null).length
  if (flags.json === true) await printJson(io, { brokers, replicas, bytesRead, damage, skipped })
  else {
    const verdict = damage.length === 0 ? 'no damage' : `${damage.length} finding(s)`
    const scope = `${replicas} replica(s) on ${brokers} broker(s), ${mebibytes} MiB`
    await io.out.write(`verified ${scope}: ${verdict}\n`)
    await printTable(io, damage)
    if (skipped.length > 0) await io.out.write('\nnot verified:')
    await printTable(io, skipped)
  }
  if (damage.length > 0) {
    const left = damage.filter(({ state }) => state !== 'repaired').length
    const advice = left === 0 ? 'all repaired' : 'follow the repair with: stratalog cluster status'
    throw new CheckFailedError(`Found damage in ${damage.length} place(s); ${advice}`)
  }
  if (skipped.length > 0) {
    throw new OperatingError(
      'refused',
      'The verification is incomplete; see: stratalog cluster status',
    )
  }
}
