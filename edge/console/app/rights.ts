// Tells views what the person may do, so that they can hide the rest. The server enforces rights.
import { createStore, useStore, type Store } from './store.ts'

/** Kafka's resource types and operations. */
export type ResourceKind = 'cluster' | 'topic' | 'group' | 'transaction'
/** An operation of Kafka's ACLs. */
export type Right =
  'read' | 'write' | 'create' | 'delete' | 'alter' | 'describe' | 'describeConfigs' | 'alterConfigs'

/** Whether the person has a right on a resource. Without a name: on any resource of that kind. */
export type May = (right: Right, kind: ResourceKind, name?: string) => boolean

/** The current person's rights. The session sets them. */
export const rights: Store<May> = createStore<May>(() => true)

/** Returns the check: `may('delete', 'topic', name)`. */
export const useMay = (): May => useStore(rights)
