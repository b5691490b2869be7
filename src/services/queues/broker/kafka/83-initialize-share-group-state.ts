// InitializeShareGroupState replaces the state of share partitions with a start offset (KIP-932).
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import {
  initializeShareGroupStateRequest,
  initializeShareGroupStateResponse,
} from '../../../../wire/messages/83-initialize-share-group-state.ts'
import { defineShareStateApi } from './state-api.ts'

/** The InitializeShareGroupState API. */
export const initializeShareGroupStateApi: Api = defineShareStateApi(
  'RESET',
  initializeShareGroupStateRequest,
  initializeShareGroupStateResponse,
)
