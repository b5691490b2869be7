// The types of the admin routes of topics. `/v1/topics` creates and deletes them.

/** The routes of topics. */
export interface TopicRoutes {
  'POST /v1/admin/topics/{topic}/partitions': { body: Growth }
}

/** The number of partitions that a topic should have. */
export interface Growth {
  readonly count: number
}
