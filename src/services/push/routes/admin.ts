// Describes the admin routes of pushes. The broker checks the values of a request.
import { FLAG, INTEGER, NUMBER, TEXT, about, choice } from '../../../../edge/admin/description.ts'
import { integer, list, map, nullable, object } from '../../../../edge/admin/description.ts'
import type { Descriptions } from '../../../../edge/admin/description.ts'
import type { PushBody, PushDetail, PushRoutes } from '../ports/admin.ts'
import type * as push from '../ports/pushes.ts'
import { PUSH_STATES } from '../ports/pushes.ts'

const TEXTS = list(TEXT)
const OPTIONAL = { required: [] }
const PLACE = { ...object({ offset: INTEGER, timeMs: INTEGER }), ...OPTIONAL }
const FROM = { ...PLACE, type: ['string', 'object'], examples: ['start'] }

const OPTIONS = object<push.PushOptions>({
  batch: INTEGER,
  ordered: FLAG,
  filter: map(TEXT),
  concurrency: INTEGER,
  rate: INTEGER,
  timeoutMs: INTEGER,
  attempts: INTEGER,
})

const CHANGE = {
  url: TEXT,
  secrets: about('One or two, as whsec_BASE64. No response contains them', TEXTS),
  headers: map(TEXT),
  options: { ...OPTIONS, ...OPTIONAL },
  dryRun: FLAG,
}

const DEFINITION = {
  name: TEXT,
  topic: TEXT,
  url: TEXT,
  headerNames: TEXTS,
  secretCount: INTEGER,
  options: OPTIONS,
  author: TEXT,
  createdMs: NUMBER,
  revision: INTEGER,
  paused: nullable(TEXT),
  lost: nullable(INTEGER),
}

const ATTEMPT = object<push.PushAttempt>({
  atMs: NUMBER,
  durationMs: NUMBER,
  status: nullable(INTEGER),
  error: TEXT,
  records: INTEGER,
  partition: INTEGER,
  offset: INTEGER,
  attempt: INTEGER,
})

const STATUS = {
  ...DEFINITION,
  state: choice(...PUSH_STATES),
  reason: TEXT,
  broker: INTEGER,
  lagRecords: nullable(INTEGER),
  lagSeconds: nullable(NUMBER),
  retentionUsed: nullable(NUMBER),
  deadJobs: nullable(INTEGER),
  recent: list(ATTEMPT),
}

const JOB = object<push.PushDeadJobs['jobs'][number]>({
  partition: INTEGER,
  offset: INTEGER,
  deliveries: INTEGER,
  timestampMs: NUMBER,
  reason: TEXT,
  error: TEXT,
  failedMs: NUMBER,
  hasRecord: FLAG,
})

const COUNT = object({ records: INTEGER })
const CHANGED = object<push.PushChanged>({
  push: object<push.PushDefinition>(DEFINITION),
  changes: TEXTS,
  notes: TEXTS,
})

/** The routes of pushes. */
export const PUSHES: Descriptions<PushRoutes> = {
  'GET /v1/admin/pushes': {
    summary: 'List the pushes',
    response: object({ pushes: list(object<push.PushStatus>(STATUS)) }),
  },
  'GET /v1/admin/pushes/{push}': {
    summary: 'Get the state, lag and recent attempts of a push',
    response: object<PushDetail>({ ...STATUS, mayChange: FLAG }),
  },
  'PUT /v1/admin/pushes/{push}': {
    summary: 'Create a push',
    body: {
      ...object<PushBody<'create'>>({ ...CHANGE, topic: TEXT, from: about('Or start, end', FROM) }),
      required: ['topic', 'url', 'secrets'],
    },
    response: CHANGED,
  },
  'POST /v1/admin/pushes/{push}': {
    summary: 'Change a push',
    body: { ...object<PushBody<'alter'>>(CHANGE), ...OPTIONAL },
    response: CHANGED,
  },
  'DELETE /v1/admin/pushes/{push}': { summary: 'Delete a push', response: CHANGED },
  'POST /v1/admin/pushes/{push}/pause': { summary: 'Pause a push', response: CHANGED },
  'POST /v1/admin/pushes/{push}/resume': { summary: 'Resume a push', response: CHANGED },
  'POST /v1/admin/pushes/{push}/replay': {
    summary: 'Send records or the dead jobs again',
    body: object({ from: about('Or start, dead', FROM) }),
    response: { ...object({ records: nullable(INTEGER), notes: TEXTS }), required: ['records'] },
  },
  'POST /v1/admin/pushes/{push}/test': { summary: 'Send a trial request', response: ATTEMPT },
  'GET /v1/admin/pushes/{push}/dead': {
    summary: 'List the dead jobs of a push',
    query: { from: integer(0, Number.MAX_SAFE_INTEGER), limit: integer(1, 1000) },
    response: object<push.PushDeadJobs>({
      count: INTEGER,
      retrying: INTEGER,
      jobs: list(JOB),
      next: nullable(INTEGER),
    }),
  },
  'DELETE /v1/admin/pushes/{push}/dead': { summary: 'Delete the dead jobs', response: COUNT },
}
