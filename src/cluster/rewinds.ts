// The metadata of rewinds. A rewind opens a leader epoch in which a partition ends earlier, and is
// the only operation that removes committed records. log/truncation/rewind.ts has its rules.
import type { Rewind } from '../log/truncation/rewind.ts'
import type { ClusterImage } from './image.ts'
import { topicsAmong, valuesOf } from './json-values.ts'

/** The prefix of the owner of a topic's rewinds. */
export const REWINDS = 'links/rewinds/'

/** The rewinds of a partition, oldest first. */
export const rewindsOf = (image: ClusterImage, topicId: string, index: number): readonly Rewind[] =>
  valuesOf<Rewind[]>(image, REWINDS + topicId).get(String(index)) ?? []

/** Names the records of a topic's first partition. A rewind or a new topic changes the name. */
export const historyOf = (image: ClusterImage, topicId = ''): string =>
  `${topicId}/${rewindsOf(image, topicId, 0).length}`

/** The ids of the topics whose rewinds are among the changed owners. */
export const rewoundTopics = (owners: readonly string[]): string[] => topicsAmong(owners, REWINDS)
