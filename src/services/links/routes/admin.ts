// Describes the admin routes of links. The broker checks the values of a request.
import { FLAG, INTEGER, NUMBER, TEXT, about, choice } from '../../../../edge/admin/description.ts'
import { list, nullable, object, type Descriptions } from '../../../../edge/admin/description.ts'
import type { LinkList, LinkOrder, LinkRoutes } from '../ports/admin.ts'
import type * as links from '../ports/links.ts'

const TEXTS = list(TEXT)
const LAG = { lagRecords: nullable(INTEGER), lagSeconds: nullable(NUMBER) }
const PROBLEM = nullable(object<links.Problem>({ kind: TEXT, cause: TEXT, remedy: TEXT }))
const OPTIONAL = { required: [] }

const OPTIONS = object<links.LinkOptions>({
  from: about('Brokers of the source, as HOST:PORT', TEXTS),
  topics: about('Names in which * stands for any text; ! excludes', TEXTS),
  groups: TEXTS,
  sharedTables: TEXTS,
  acls: FLAG,
  schemas: FLAG,
  deletions: FLAG,
  startMs: nullable(INTEGER),
  bytesPerSecond: nullable(INTEGER),
})

const CREDENTIALS = object<links.LinkCredentials>({
  tls: { ...object({ ca: TEXT, cert: TEXT, key: TEXT, passphrase: TEXT }), ...OPTIONAL },
  login: { ...object({ mechanism: TEXT, user: TEXT, password: TEXT, token: TEXT }), ...OPTIONAL },
})

const ORDER = object<LinkOrder>({
  action: choice('create', 'alter', 'pause', 'resume', 'promote', 'failover', 'reverse'),
  options: { ...OPTIONS, ...OPTIONAL },
  credentials: about('No response contains them. TLS takes PEM', { ...CREDENTIALS, ...OPTIONAL }),
  acceptLoss: about(
    'For resume: skip the records that the source has deleted. For alter: delete last copies',
    FLAG,
  ),
  acceptSource: about('For resume: follow a source that was emptied or restored', FLAG),
  dryRun: FLAG,
  here: about('For reverse on the new source: the addresses of this cluster', TEXTS),
})

const TOPIC = object<links.TopicStatus>({
  name: TEXT,
  state: TEXT,
  partitions: INTEGER,
  problem: PROBLEM,
  ...LAG,
})

const OUTCOME = object<links.TopicOutcome>({
  name: TEXT,
  ends: list(INTEGER),
  savedRecords: INTEGER,
  savedTo: nullable(TEXT),
})

const STATUS = object<links.LinkStatus>({
  name: TEXT,
  createdMs: NUMBER,
  state: TEXT,
  options: OPTIONS,
  source: object({ clusterId: TEXT, kind: choice('stratalog', 'kafka') }),
  problem: PROBLEM,
  ...LAG,
  cutAgeSeconds: nullable(NUMBER),
  topics: list(TOPIC),
  groups: INTEGER,
  notes: TEXTS,
  cutover: nullable(
    object<links.Cutover>({
      cutMs: nullable(NUMBER),
      ...LAG,
      topics: list(OUTCOME),
      warnings: TEXTS,
    }),
  ),
})

/** The routes of links. */
export const LINKS: Descriptions<LinkRoutes> = {
  'GET /v1/admin/links': {
    summary: 'List the links to other clusters',
    response: object<LinkList>({ links: list(STATUS), mayChange: FLAG }),
  },
  'GET /v1/admin/links/{link}': { summary: 'Get the lag and problems of a link', response: STATUS },
  'POST /v1/admin/links/{link}': {
    summary: 'Create or change a link, or begin its promotion, failover or reversal',
    body: { ...ORDER, required: ['action'] },
    response: STATUS,
  },
  'DELETE /v1/admin/links/{link}': {
    summary: 'Delete a link; its mirrors stay read-only, but a former source takes writes again',
  },
}
