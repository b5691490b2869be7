// WriteShareGroupState merges changes into the state of share partitions (KIP-932).
// v1 delivery complete count (KIP-1226).
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import {
  writeShareGroupStateRequest,
  writeShareGroupStateResponse,
} from '../../../../wire/messages/85-write-share-group-state.ts'
import { defineShareStateApi } from './state-api.ts'

/** The WriteShareGroupState API. */
export const writeShareGroupStateApi: Api = defineShareStateApi(
  'WRITE',
  writeShareGroupStateRequest,
  writeShareGroupStateResponse,
)
