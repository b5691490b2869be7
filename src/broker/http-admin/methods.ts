// The call with which a broker runs the task of an admin route on another. Both sides are JSON.
import type { PeerMethod } from '../../peer/calls.ts'
import { peerMethod } from '../../peer/methods.ts'

/** A task with its caller and input, or its result. */
export interface Json {
  readonly json: Uint8Array
}

/** Runs a task. */
export const RUN_ADMIN_TASK: PeerMethod<Json, Json> = peerMethod(
  ['RunAdminTask', 180, 'forward'],
  [['json', 'bytes']],
  [['json', 'bytes']],
)
