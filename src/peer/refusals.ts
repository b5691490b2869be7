// A broker's refusals to start a call. The response header has no field for them: released brokers
// send and recognize these exact words, so the words are part of the protocol and must not change.
// This file alone reads them, and all other code gets a CallError.
import { CallError } from './calls.ts'

/** The error of broker `id` for a method that it does not serve. */
export const unserved = (id: number, key: number): CallError =>
  new CallError('unserved', `Cannot call broker ${id}: it does not serve method ${key} yet`)

/** The error of broker `id` for a call beyond its limit. */
export const overloaded = (id: number): CallError =>
  new CallError('unstarted', `Cannot call broker ${id}: too many calls are running`)

/**
 * Returns the refusal that a response of broker `id` states, if any. A handler that passes on the
 * refusal of a third broker has run, so that one does not count.
 */
export function refusalOf(message: string, id: number, key: number): CallError | undefined {
  if (!message.startsWith('Cannot call')) return undefined
  return [unserved(id, key), overloaded(id)].find((refusal) => refusal.message === message)
}
