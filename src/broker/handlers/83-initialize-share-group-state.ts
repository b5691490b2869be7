// InitializeShareGroupState replaces the state of share partitions with a start offset (KIP-932).
import {
  initializeShareGroupStateRequest,
  initializeShareGroupStateResponse,
} from '../../wire/messages/83-initialize-share-group-state.ts'
import type { Api } from './shared/api.ts'
import { defineShareStateApi } from './shared/share-state-api.ts'

/** The InitializeShareGroupState API. */
export const initializeShareGroupStateApi: Api = defineShareStateApi(
  'RESET',
  initializeShareGroupStateRequest,
  initializeShareGroupStateResponse,
)
