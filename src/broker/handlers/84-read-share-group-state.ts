// ReadShareGroupState returns the state of share partitions, and fences older leaders (KIP-932).
import {
  readShareGroupStateRequest,
  readShareGroupStateResponse,
} from '../../wire/messages/84-read-share-group-state.ts'
import type { Api } from './shared/api.ts'
import { defineShareStateApi } from './shared/share-state-api.ts'

/** The ReadShareGroupState API. */
export const readShareGroupStateApi: Api = defineShareStateApi(
  'READ',
  readShareGroupStateRequest,
  readShareGroupStateResponse,
)
