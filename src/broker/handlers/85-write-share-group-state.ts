// WriteShareGroupState merges changes into the state of share partitions (KIP-932).
// v1 delivery complete count (KIP-1226).
import {
  writeShareGroupStateRequest,
  writeShareGroupStateResponse,
} from '../../wire/messages/85-write-share-group-state.ts'
import type { Api } from './shared/api.ts'
import { defineShareStateApi } from './shared/share-state-api.ts'

/** The WriteShareGroupState API. */
export const writeShareGroupStateApi: Api = defineShareStateApi(
  'WRITE',
  writeShareGroupStateRequest,
  writeShareGroupStateResponse,
)
