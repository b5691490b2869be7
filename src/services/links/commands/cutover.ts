// `link promote | failover | reverse` print a plan, ask, and wait for the result. The brokers do
// the work, so an interrupt stops only the wait, and the same command takes it up again.
import { OperatingError } from '../../../base/errors.ts'
import type { Client } from '../../../manage/client/client.ts'
import { pause } from '../../../manage/client/retry.ts'
import type { ListingFlags } from '../../../cli/commands/common.ts'
import { confirm, type Io } from '../../../cli/io.ts'
import { backoffMs } from '../../../flow/backoff.ts'
import { hasEnded } from '../core/status.ts'
import type { LinkRequest, LinkState, LinkStatus } from '../ports/links.ts'
import { NEVER_FOLLOWS, printCutover, printJson, printParagraph, remarksOf } from './reports.ts'
import { requestLink } from './requests.ts'

/** The flags of a command that asks first. */
export interface CutoverFlags extends ListingFlags {
  readonly dryRun?: true
  readonly yes?: true
}

/** A request that moves the writes between the clusters. */
export type CutoverRequest = LinkRequest & { readonly action: 'promote' | 'failover' | 'reverse' }

interface Course {
  readonly consequence: string
  /** The states in which the brokers work on it. */
  readonly underWay: readonly LinkState[]
  readonly pollMsMax: number
  isDone(status: LinkStatus): boolean
}

const COURSES: Readonly<Record<CutoverRequest['action'], Course>> = {
  promote: {
    consequence: 'A promotion moves all writes from the source to this cluster',
    underWay: ['promoting', 'finishing'],
    pollMsMax: 250,
    isDone: ({ state }) => state === 'promoted',
  },
  failover: {
    consequence: 'A failover goes on without the records that only the source has',
    underWay: ['failing-over', 'finishing'],
    pollMsMax: 100,
    isDone: ({ state }) => hasEnded(state),
  },
  reverse: {
    consequence: 'A reversal makes the topics of the former source read-only',
    underWay: ['active'],
    pollMsMax: 2000,
    isDone: ({ topics }) => topics.every(({ state }) => state !== 'frozen'),
  },
}

const INTAKE_STAYS = "note: Records that wait in the source's intake stay in its bucket"

async function printEffect(io: Io, status: LinkStatus, { action }: CutoverRequest): Promise<void> {
  if (status.cutover !== null) await printCutover(io, status.cutover)
  const hasIntake = action === 'failover' && status.source.kind === 'stratalog'
  const notes = [
    ...(action === 'reverse' ? [] : [NEVER_FOLLOWS]),
    ...(hasIntake ? [INTAKE_STAYS] : []),
  ]
  await printParagraph(io, [...remarksOf(status), ...notes])
}

async function complete(io: Io, client: Client, request: CutoverRequest): Promise<LinkStatus> {
  const { action, name } = request
  const course = COURSES[action]
  // Only the reversal itself reaches the other cluster.
  const poll: LinkRequest = request.here ? request : { action: 'status', name }
  let status = await requestLink(client, request)
  let shown = new Set<string>()
  for (let attempt = 1; !course.isDone(status); attempt++) {
    if (!course.underWay.includes(status.state))
      throw new OperatingError('refused', `Cannot ${action} ${name}: it is now ${status.state}`)
    // The remedy of a stopped mirror is wrong once it takes writes. The result warns of it.
    const remarks = new Set(remarksOf(action === 'failover' ? { ...status, topics: [] } : status))
    for (const remark of remarks) if (!shown.has(remark)) await io.err.write(`${remark}\n`)
    shown = remarks
    await pause(backoffMs(attempt, { firstMs: 50, waitMsMax: course.pollMsMax }), io.stopped)
    status = await requestLink(client, poll)
  }
  return status
}

/** Plans, confirms and completes a cutover, as the flags say. */
export async function cutOver(
  io: Io,
  client: Client,
  request: CutoverRequest,
  flags: CutoverFlags,
): Promise<void> {
  const { action, name } = request
  if (flags.dryRun || !flags.yes) {
    const plan = await requestLink(client, { ...request, dryRun: true })
    if (flags.dryRun && flags.json) return printJson(io, plan)
    const { underWay, consequence } = COURSES[action]
    const hasBegun = action !== 'reverse' && (hasEnded(plan.state) || underWay.includes(plan.state))
    if (flags.dryRun || !hasBegun)
      await printEffect(flags.json ? { ...io, out: io.err } : io, plan, request)
    if (flags.dryRun) return printParagraph(io, ['this was a dry run; nothing was changed'])
    if (!hasBegun) await confirm(io, consequence)
  }
  const result = await complete(io, client, request).catch(async (error: unknown) => {
    if (io.stopped.aborted)
      await io.err.write(`note: the brokers go on; see 'stratalog link status ${name}'\n`)
    throw error
  })
  if (flags.json) return printJson(io, result)
  await printEffect(io, result, request)
  const outcome =
    action === 'reverse'
      ? `reversed; the former source now mirrors ${result.options.from.join(',')}`
      : `${result.state}; its topics take writes in this cluster`
  await printParagraph(io, [`the link ${name} is ${outcome}`])
}
