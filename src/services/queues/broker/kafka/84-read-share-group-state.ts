// ReadShareGroupState returns the state of share partitions, and fences older leaders (KIP-932).
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import {
  readShareGroupStateRequest,
  readShareGroupStateResponse,
} from '../../../../wire/messages/84-read-share-group-state.ts'
import { defineShareStateApi } from './state-api.ts'

/** The ReadShareGroupState API. */
export const readShareGroupStateApi: Api = defineShareStateApi(
  'READ',
  readShareGroupStateRequest,
  readShareGroupStateResponse,
)
