// The reasons why a topic or a link stops, each with its remedy.
import type { LinkOptions, LinkStatus, Problem } from '../ports/links.ts'
import { selects } from './requests.ts'

/** A topic of a link. */
export interface Subject {
  readonly link: string
  readonly topic: string
}

const exclude = ({ topic }: Subject): string => `add !${topic} to the link's topics`
const copyAgain = ({ topic }: Subject): string =>
  `save the records that you need, and run 'stratalog topic delete ${topic}' here; ` +
  'the link then copies the topic again'

const REMEDIES = {
  exists: (of: Subject) => `${exclude(of)}, or ${copyAgain(of)}`,
  parted: ({ link }: Subject) =>
    `run 'stratalog link reverse ${link}' in the cluster that has taken the topic over`,
  ring: (of: Subject) => `${exclude(of)}, or delete one link of the ring`,
  recreated: copyAgain,
  diverged: copyAgain,
  purged: (of: Subject) => `raise delete.retention.ms at the source; ${copyAgain(of)}`,
  behind: (of: Subject) =>
    `run 'stratalog link resume ${of.link} --accept-loss' ` +
    `to go on without them, or ${copyAgain(of)}`,
  deleted: (of: Subject) =>
    `to keep the mirror, ${exclude(of)}; otherwise run 'stratalog topic delete ${of.topic}' here`,
  vanished: ({ topic }: Subject) =>
    `fail over if the source has lost its topics, or run 'stratalog topic delete ${topic}' here; ` +
    `to keep the mirror, add !${topic} to the link's topics`,
  missing: (of: Subject) => `create it at the source, or ${exclude(of)}`,
  excluded: ({ topic }: Subject) =>
    `select it again, or run 'stratalog topic delete ${topic}' here`,
  early: () => "wait for that time, or change the link's start time",
  denied: (of: Subject) =>
    `allow the link's user Read and DescribeConfigs on the topic at the source, or ${exclude(of)}`,
  'too-large': () => "raise the mirror's max.message.bytes; the link then goes on",
  unreadable: (of: Subject) => `repair or rewrite the topic at the source, or ${exclude(of)}`,
  ordered: ({ topic }: Subject) => `add !${topic} to the link's shared tables, and mirror it`,
  twice: ({ topic }: Subject) => `add !${topic} to the shared tables of one link`,
  unlike: (of: Subject) => `correct that in either cluster, or ${copyAgain(of)}`,
  'one-way': () =>
    'give the source a link from this cluster that shares the table, and see its status',
  lapsed: (of: Subject) =>
    `choose the cluster whose table goes; if it is this one, ${copyAgain(of)}`,
  oversized: () => "raise the table's max.message.bytes in all clusters; the link then goes on",
  unmerged: () => 'remove that cause; the link tries again by itself',
  refused: (of: Subject) => `correct that in this cluster, or ${exclude(of)}`,
}

/** The kinds of a topic's problems. */
export type ProblemKind = keyof typeof REMEDIES

/** Describes why a topic has stopped. */
export const problemOf = (kind: ProblemKind, of: Subject, cause: string): Problem => ({
  kind,
  cause,
  remedy: REMEDIES[kind](of),
})

/** The cause of an excluded mirror whose topic the source lacks. */
export const EXCLUDED_ORPHAN =
  "The link's patterns no longer select the topic, and the source lacks it"

/** The mirrors of deleted topics that a link keeps now, and would delete with other options. */
export function lastCopies(
  { options, topics }: LinkStatus,
  change?: Partial<LinkOptions>,
): string[] {
  const deletes = (one: LinkOptions, name: string): boolean =>
    one.deletions && selects(one.topics, name)
  return topics.flatMap(({ name, problem }) => {
    const isLast = problem?.kind === 'deleted' || problem?.cause === EXCLUDED_ORPHAN
    return isLast && !deletes(options, name) && deletes({ ...options, ...change }, name) ? name : []
  })
}

/** Whether a stopped topic is meant to stay as it is, so that a promotion loses nothing by it. */
export const isHarmless = ({ kind }: Problem): boolean =>
  kind === 'deleted' || kind === 'excluded' || kind === 'ring'

const LINK_REMEDIES = {
  unreachable: (link: string) =>
    `check the source and the network; if it is gone, run 'stratalog link failover ${link}'`,
  unready: () => "run 'stratalog doctor' in both clusters; the link tries again by itself",
  rejected: () => "correct the link's addresses or credentials, or its user's rights at the source",
  replaced: (link: string) =>
    `to go on from the mirrors, run 'stratalog link failover ${link}'; to follow this source, ` +
    `run 'stratalog link resume ${link} --accept-source'`,
  acls: () =>
    "give both clusters an authorizer, and the link's user Describe on the source cluster",
  moved: () =>
    'if that cluster reverses its link, this one goes on; otherwise link this cluster to it',
  unattended: () => "run 'stratalog cluster status' here",
}

/** Describes why a whole link waits. */
export const linkProblem = (
  kind: keyof typeof LINK_REMEDIES,
  link: string,
  cause: string,
): Problem => ({
  kind,
  cause,
  remedy: LINK_REMEDIES[kind](link),
})
