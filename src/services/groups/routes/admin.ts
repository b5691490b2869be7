// Describes the admin routes of groups.
import {
  FLAG,
  INTEGER,
  MISSING,
  TEXT,
  about,
  choice,
  integer,
  list,
} from '../../../../edge/admin/description.ts'
import { nullable, object, text, type Descriptions } from '../../../../edge/admin/description.ts'
import { GROUP_TYPES, PARTITION_ORDERS, RESET_MAX, RESET_TARGETS } from '../ports/admin.ts'
import type * as groups from '../ports/admin.ts'

/** An offset or an id. */
export const INT64 = integer(0, Number.MAX_SAFE_INTEGER)
/** A number that may be unknown. */
export const COUNT = nullable(INTEGER)
const TOPIC = text(1, 249)
/** The members that name a partition. */
export const PLACE = { topic: TOPIC, partition: integer(0) }
/** The parameters that select a page of a list. */
export const WINDOW = {
  offset: about('Items to skip', integer(0), 0),
  limit: about('Maximum items', integer(1, 200), 50),
}
/** The members of a list that several coordinators contribute to. */
export const GATHERED = {
  total: INTEGER,
  missing: MISSING,
  isPartial: about('A coordinator was unavailable', FLAG),
  isCut: about('More items match than a broker reports', FLAG),
}
const SUMMARY = {
  group: TEXT,
  type: choice(...GROUP_TYPES),
  state: TEXT,
  coordinator: INTEGER,
  memberCount: INTEGER,
  lag: about('Null without positions, or while a partition is unavailable', COUNT),
}

const GROUP_ROW = object<groups.GroupRow>({
  ...SUMMARY,
  topics: list(TEXT, 5),
  topicCount: INTEGER,
})

const GROUP = object<groups.GroupDetail>({
  ...SUMMARY,
  assignor: TEXT,
  topics: list(object({ topic: TEXT, partitions: INTEGER })),
  members: list(
    object<groups.GroupMember>({
      memberId: TEXT,
      instanceId: nullable(TEXT),
      clientId: TEXT,
      clientHost: TEXT,
      assignment: list(TEXT),
      target: nullable(list(TEXT)),
      lag: COUNT,
    }),
  ),
  partitionCount: INTEGER,
  partitions: list(
    object<groups.GroupPartition>({
      ...PLACE,
      offset: COUNT,
      end: COUNT,
      lag: COUNT,
      memberId: nullable(TEXT),
      clientId: nullable(TEXT),
    }),
  ),
  may: object({ reset: FLAG, delete: FLAG }),
})

const TOPIC_ID = about('Refuse a later topic of the same name', text(0, 64))
const NEW_OFFSET = { ...PLACE, topicId: TOPIC_ID, offset: INT64 }
const PLANNED = object<groups.PlannedOffset>({
  ...NEW_OFFSET,
  before: COUNT,
  start: INTEGER,
  end: INTEGER,
})

/** The routes of groups. */
export const GROUPS: Descriptions<groups.GroupRoutes> = {
  'GET /v1/admin/groups': {
    summary: 'List the groups of all types, with their lag',
    query: {
      search: about('A part of the name'),
      type: about('Only this type', SUMMARY.type),
      state: about('Only this state, such as stable'),
      topic: about('Only the groups of this topic, with their lag in it', TOPIC),
      ...WINDOW,
    },
    response: object<groups.GroupList>({ groups: list(GROUP_ROW), ...GATHERED }),
  },
  'GET /v1/admin/groups/{group}': {
    summary: 'Describe a group, with a page of its members and of its partitions',
    query: {
      sort: about('Order of partitions', choice(...PARTITION_ORDERS), 'partition'),
      ...WINDOW,
    },
    response: GROUP,
  },
  'DELETE /v1/admin/groups/{group}': { summary: 'Delete a group that has no members' },
  'GET /v1/admin/groups/{group}/reset': {
    summary: 'Preview the offsets of a reset',
    query: {
      to: about('The kind of reset', choice(...RESET_TARGETS), 'earliest'),
      value: about('Unix ms, an offset, or a shift', INTEGER),
      topic: about('Without it, all partitions with a position', TOPIC),
      partition: about('Only this partition of the topic', integer(0)),
    },
    response: object<groups.ResetPlan>({ offsets: list(PLANNED) }),
  },
  'POST /v1/admin/groups/{group}/reset': {
    summary: 'Set the offsets of a group that has no members',
    body: object<groups.Reset>({
      offsets: list(object<groups.NewOffset>(NEW_OFFSET, 'topicId'), RESET_MAX),
    }),
  },
}
