// DeleteShareGroupState deletes the state of share partitions (KIP-932).
import {
  deleteShareGroupStateRequest,
  deleteShareGroupStateResponse,
} from '../../wire/messages/86-delete-share-group-state.ts'
import type { Api } from './shared/api.ts'
import { defineShareStateApi } from './shared/share-state-api.ts'

/** The DeleteShareGroupState API. */
export const deleteShareGroupStateApi: Api = defineShareStateApi(
  'DELETE',
  deleteShareGroupStateRequest,
  deleteShareGroupStateResponse,
)
