// ReadShareGroupStateSummary returns the epochs and start offsets of share partitions (KIP-932).
// v1 delivery complete count (KIP-1226).
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import {
  readShareGroupStateSummaryRequest,
  readShareGroupStateSummaryResponse,
} from '../../../../wire/messages/87-read-share-group-state-summary.ts'
import { defineShareStateApi } from './state-api.ts'

/** The ReadShareGroupStateSummary API. */
export const readShareGroupStateSummaryApi: Api = defineShareStateApi(
  'SUMMARY',
  readShareGroupStateSummaryRequest,
  readShareGroupStateSummaryResponse,
)
