// Judges the facts about a cluster: its brokers, their connections and their clocks. The functions
// are pure. data-checks.ts judges the partitions.
import type { Survey } from '../../cluster/health/survey.ts'
import { judge, type Verdict } from '../../cluster/health/verdict.ts'
import type { CertificateFacts } from '../../ports/machine.ts'
import { judgeLinks } from '../../services/links/commands/doctor.ts'
import type { LinkStatus } from '../../services/links/ports/links.ts'
import { judgePushes } from '../../services/push/commands/doctor.ts'
import type { PushStatus } from '../../services/push/ports/pushes.ts'
import { STRATALOG_FEATURE } from '../../base/version.ts'
import { BULK_BYTES, type Diagnostics, type ConnectionReport } from '../../wire/diagnostics.ts'
import { judgeData } from './data-checks.ts'
import { bytesText, durationText, namesText, verdictsOf, type Finding } from './finding.ts'
import { judgeCertificates, judgeMachine, NTP_ADVICE } from './machine-checks.ts'

const SKEW_WARN_MS = 1000
const SKEW_FAIL_MS = 60_000
const ROUND_TRIP_MS_MAX = 50
/** The bulk call may take this long, plus the round trips of TCP's slow start. */
const BULK_MS_MAX = 250
const SLOW_START_ROUND_TRIPS = 5

/** A broker's report. The two times are on this machine's clock. */
export interface Examined extends Diagnostics {
  readonly id: number
  readonly state: 'examined'
  readonly askedMs: number
  readonly answeredMs: number
}

/** The outcome of asking a broker that is not fenced. */
export type BrokerFacts =
  | Examined
  | { readonly id: number; readonly state: 'older' }
  | { readonly id: number; readonly state: 'failed'; readonly error: string }

/** The facts that `doctor cluster` gathers. */
export interface ClusterFacts {
  readonly survey: Survey
  readonly brokers: readonly BrokerFacts[]
  readonly clientCertificates: readonly CertificateFacts[]
  readonly clusterLinks: readonly LinkStatus[] | Error
  readonly pushes: readonly PushStatus[] | Error
  readonly nowMs: number
}

/** The test of a connection, with the broker that ran it. */
export interface Connection extends ConnectionReport {
  readonly from: number
}

/** Judges the cluster and the machine of each broker. */
export function judgeCluster(facts: ClusterFacts): Finding[] {
  const { survey, brokers } = facts
  const examined = brokers.filter((broker) => broker.state === 'examined')
  const links = examined.flatMap(({ id, links }) =>
    links.map((connection) => ({ ...connection, from: id })),
  )
  const verdict = judge(survey)
  const machines = examined.flatMap(({ id, machine, respondedMs }) =>
    (machine === null ? [] : judgeMachine(machine, respondedMs)).map((one) => ({
      ...one,
      broker: id,
    })),
  )
  return [
    ...judgeBrokers(facts, links),
    judgeVersions(facts),
    judgeQuorum(verdict),
    ...verdict.problems.flatMap(({ kind, broker, text, advice }) =>
      kind === 'authorization' ? verdictsOf(kind, broker).fail(text, advice) : [],
    ),
    // A broker that is down has its own finding.
    ...judgeNetwork(links.filter(({ to }) => survey.reports.has(to) || isReached(to, links))),
    ...judgeClocks(examined),
    ...withFullDisks(machines, verdict),
    ...judgeCertificates(facts.clientCertificates, facts.nowMs),
    ...judgeData(verdict, examined),
    ...judgeLinks(facts.clusterLinks),
    ...judgePushes(facts.pushes),
  ]
}

/** A broker also counts as full while its writes fail for lack of space, as under a quota. */
function withFullDisks(machines: readonly Finding[], { problems }: Verdict): Finding[] {
  let findings = [...machines]
  for (const { kind, broker, advice } of problems) {
    const isSame = (one: Finding): boolean => one.check === 'disk-space' && one.broker === broker
    if (kind !== 'disk-full' || findings.find(isSame)?.verdict === 'fail') continue
    const finding = verdictsOf('disk-space', broker).fail('the disk is full', advice)
    findings = [...findings.filter((one) => !isSame(one)), finding]
  }
  return findings
}

const isReached = (id: number, links: readonly Connection[]): boolean =>
  links.some(({ to, roundTripMs }) => to === id && roundTripMs >= 0)

function judgeBrokers({ survey, brokers }: ClusterFacts, links: readonly Connection[]): Finding[] {
  const problems = survey.image.brokers().flatMap(({ id }) => {
    const { fail } = verdictsOf('brokers', id)
    const asked = brokers.find((broker) => broker.id === id)
    const error = asked?.state === 'failed' ? asked.error : null
    if (survey.reports.has(id)) {
      if (error === null) return []
      return fail(`did not finish its checks: ${error}`, 'Read its log. Its disk may hang.')
    }
    if (asked !== undefined && error === null) {
      return fail('responded late, so its replicas count as down', 'Check its load, and try again.')
    }
    if (!isReached(id, links)) {
      const reason = links.find(({ to }) => to === id)?.error ?? error ?? 'it is fenced'
      return fail(
        `is down or isolated: ${reason}`,
        'Start it, or read its log. If its disk is lost, start it with the same id and --join.',
      )
    }
    if (error === null) {
      return fail('runs but is fenced', 'Wait if it is starting. Otherwise read its log.')
    }
    return fail(
      `answers other brokers but not this client, so its replicas count as down: ${error}`,
      'Check its advertised.listeners, its certificate and the firewall.',
    )
  })
  return problems.length > 0 ? problems : [verdictsOf('brokers').ok(`${brokers.length} up`)]
}

function judgeVersions({ survey, brokers }: ClusterFacts): Finding {
  const { ok, skip, warn } = verdictsOf('versions')
  const older = brokers.filter(({ state }) => state === 'older').map(({ id }) => id)
  if (older.length > 0) {
    return warn(
      `broker(s) ${namesText(older)} are too old to report on their machines`,
      "Finish the upgrade, or run 'stratalog doctor machine' there.",
    )
  }
  const versions = brokers.flatMap((one) => (one.state === 'examined' ? one.version : []))
  if (versions.length === 0) return skip('no broker has reported', 'Correct the brokers first.')
  const level = survey.image.state.features.get(STRATALOG_FEATURE) ?? 0
  const text = `${namesText(versions)} at feature level ${level}`
  return new Set(versions).size > 1 ? warn(text, 'Finish the upgrade.') : ok(text)
}

function judgeQuorum({ survey: { quorum }, problems }: Verdict): Finding {
  const verdicts = verdictsOf('quorum')
  const found = problems.find(({ kind }) => kind === 'no-quorum' || kind === 'voters')
  if (found !== undefined) return verdicts[found.severity](found.text, found.advice)
  return verdicts.ok(
    `broker ${quorum?.leader} is the controller; ${quorum?.voters.length} voter(s)`,
  )
}

/** Judges the connections between running brokers, in each direction. */
export function judgeNetwork(links: readonly Connection[]): Finding[] {
  const bulk = bytesText(BULK_BYTES)
  const problems = links.flatMap(({ from, to, roundTripMs, bulkMs, error }) => {
    const { warn, fail } = verdictsOf('network', from)
    if (roundTripMs < 0) {
      return fail(
        `cannot reach broker ${to}: ${error ?? ''}`,
        'Open the internal port in both directions. Check internal.advertised and DNS.',
      )
    }
    if (bulkMs < 0) {
      return fail(
        `reaches broker ${to}, but ${bulk} do not arrive`,
        'Give all machines the MTU of the path between them, and check for packet loss.',
      )
    }
    if (bulkMs > BULK_MS_MAX + SLOW_START_ROUND_TRIPS * roundTripMs) {
      const text = `needs ${durationText(bulkMs)} to send ${bulk} to broker ${to}`
      return warn(text, 'Check for a saturated network or packet loss.')
    }
    if (roundTripMs <= ROUND_TRIP_MS_MAX) return []
    return warn(
      `a round trip to broker ${to} takes ${durationText(roundTripMs)}`,
      'Producers wait for it. Keep the brokers in one region, and check their CPU load.',
    )
  })
  if (problems.length > 0 || links.length === 0) return problems
  const slowest = durationText(Math.max(...links.map(({ roundTripMs }) => roundTripMs)))
  return [
    verdictsOf('network').ok(
      `${links.length} connections; the slowest round trip takes ${slowest}`,
    ),
  ]
}

type Times = Pick<Examined, 'id' | 'askedMs' | 'receivedMs' | 'respondedMs' | 'answeredMs'>

/**
 * Compares each clock with the median broker's. Offsets and their error bounds come from four
 * timestamps, as in RFC 5905. A slow network therefore never looks like a wrong clock.
 */
export function judgeClocks(brokers: readonly Times[]): Finding[] {
  const clocks = brokers
    .map(({ id, askedMs, receivedMs, respondedMs, answeredMs }) => ({
      id,
      offsetMs: (receivedMs - askedMs + (respondedMs - answeredMs)) / 2,
      errorMs: Math.abs(answeredMs - askedMs - (respondedMs - receivedMs)) / 2,
    }))
    .sort((a, b) => a.offsetMs - b.offsetMs)
  // This machine's clock breaks the tie between two medians.
  const [median] = clocks
    .slice((clocks.length - 1) >> 1, (clocks.length >> 1) + 1)
    .sort((a, b) => Math.abs(a.offsetMs) - Math.abs(b.offsetMs))
  if (median === undefined) return []
  const own = { id: null, offsetMs: 0, errorMs: 0 }
  const problems = [...clocks, own].flatMap(({ id, offsetMs, errorMs }) => {
    const { warn, fail } = verdictsOf('clock', id)
    const aheadMs = offsetMs - median.offsetMs
    const provenMs = Math.abs(aheadMs) - errorMs - median.errorMs
    if (provenMs <= SKEW_WARN_MS) return []
    const direction = aheadMs > 0 ? 'ahead of' : 'behind'
    const text = `is ${durationText(Math.abs(aheadMs))} ${direction} broker ${median.id}`
    if (id === null) return warn(`this machine ${text}`, `Either may be wrong. ${NTP_ADVICE}`)
    return (provenMs > SKEW_FAIL_MS ? fail : warn)(text, NTP_ADVICE)
  })
  if (problems.length > 0) return problems
  return [verdictsOf('clock').ok(`${clocks.length} broker(s) agree with this machine`)]
}
