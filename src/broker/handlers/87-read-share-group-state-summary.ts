// ReadShareGroupStateSummary returns the epochs and start offsets of share partitions (KIP-932).
// v1 delivery complete count (KIP-1226).
import {
  readShareGroupStateSummaryRequest,
  readShareGroupStateSummaryResponse,
} from '../../wire/messages/87-read-share-group-state-summary.ts'
import type { Api } from './shared/api.ts'
import { defineShareStateApi } from './shared/share-state-api.ts'

/** The ReadShareGroupStateSummary API. */
export const readShareGroupStateSummaryApi: Api = defineShareStateApi(
  'SUMMARY',
  readShareGroupStateSummaryRequest,
  readShareGroupStateSummaryResponse,
)
