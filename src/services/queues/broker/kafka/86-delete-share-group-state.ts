// DeleteShareGroupState deletes the state of share partitions (KIP-932).
import type { Api } from '../../../../broker/handlers/shared/api.ts'
import {
  deleteShareGroupStateRequest,
  deleteShareGroupStateResponse,
} from '../../../../wire/messages/86-delete-share-group-state.ts'
import { defineShareStateApi } from './state-api.ts'

/** The DeleteShareGroupState API. */
export const deleteShareGroupStateApi: Api = defineShareStateApi(
  'DELETE',
  deleteShareGroupStateRequest,
  deleteShareGroupStateResponse,
)
