// The routes that delete versions and change settings. Each checks everything first, and then
// writes its records in an order of which every prefix is a valid state.
import { assert } from '../../../../base/assert.ts'
import { contextName, contextOf } from '../../ports/contexts.ts'
import type { RegistryRequest } from '../../ports/schemas.ts'
import { shown } from '../json-text.ts'
import type { Analysis } from './analysis.ts'
import { refuse } from './errors.ts'
import { lineageOf } from './lineage.ts'
import type { Config, Key } from './records.ts'
import { bodyOf, configOf, flag, modeOf, versionOf, versionsOf } from './request.ts'
import type { State, Stored, Version } from './state.ts'

/** The approximate memory at which the registry refuses to grow. */
export const STATE_BYTES_MAX = 256 * 1024 * 1024

const LEVELS = [
  'NONE',
  ...['BACKWARD', 'FORWARD', 'FULL'].flatMap((at) => [at, `${at}_TRANSITIVE`]),
]
const MODES = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT']

/** The state with the means to change it. */
export interface Editor {
  readonly state: State
  /** Applies a record and appends it to the log. Null is a tombstone. */
  write(key: Key, value: object | null): void
  /** Lets other work run. The state does not change meanwhile. */
  pause(): Promise<void>
  /** Returns the texts of a job, and lets other work run meanwhile. Throws SchemaError. */
  analyse(job: Analysis): Promise<string[]>
}

/** Returns the JSON of the response, or its promise. Throws RegistryError or SchemaError. */
export type Change = (editor: Editor, request: RegistryRequest) => unknown

/** Throws if the subject is read-only. */
export function checkWritable(state: State, subject: string): void {
  if (!modeOf(state, subject).startsWith('READONLY')) return
  refuse('NOT_PERMITTED', `${subject ? `Subject ${subject}` : 'The registry'} is in read-only mode`)
}

/** Throws if the state may not grow. */
export function checkRoom(state: State): void {
  if (state.bytes < STATE_BYTES_MAX) return
  refuse('NOT_PERMITTED', 'The registry is full: delete unused subjects permanently.')
}

/** Writes a version. */
export function writeVersion(
  editor: Editor,
  at: Pick<Version, 'subject' | 'version'> & { stored: Pick<Stored, 'id' | 'guid' | 'content'> },
  deleted: boolean,
): void {
  const { subject, version, stored } = at
  const value = { subject, version, id: stored.id, guid: stored.guid, ...stored.content, deleted }
  editor.write({ keytype: 'SCHEMA', subject, version }, value)
}

/** Records that an id is never to be issued again. */
export function retire(
  editor: Editor,
  { context, id, digest }: Pick<Stored, 'context' | 'id' | 'digest'>,
): void {
  editor.write({ keytype: 'NOOP', subject: `${context}id:${id}` }, { id, digest })
}

/** A soft-deleted schema is still served by its id, so its references must stay. */
function checkUnreferenced(state: State, versions: readonly Version[], isPermanent: boolean): void {
  const leaving = new Set(versions)
  for (const at of versions) {
    for (const { context, id, versions: users } of state.referrers(at)) {
      if ([...users].every((user) => leaving.has(user) || (user.isDeleted && !isPermanent)))
        continue
      const target = `version ${at.version} of '${at.subject}'`
      const user = `schema ${id}${context && ` of the context ${contextName(context)}`}`
      refuse('REFERENCED', `One or more references exist to ${target}: delete ${user} first.`)
    }
  }
}

/** Records how versions leave their subject. The record also keeps its claim: see resolve.ts. */
function depart(editor: Editor, subject: string, leaving: readonly Version[]): void {
  const { state } = editor
  const ancestors = new Map(lineageOf(state, subject).map((at) => [at.id, at]))
  const live = state.versions(subject)
  const heirs = new Map(live.map((at, index) => [at, live[index + 1]?.stored.id]))
  const last = live.length > leaving.length ? 'withdrawn' : 'none'
  // An import repeats the deletions of another registry, in an order of its own.
  const isImport = modeOf(state, subject) === 'IMPORT'
  for (const at of leaving) {
    const { context, id } = at.stored
    const { count = 0 } = state.departures.get(subject)?.get(id) ?? {}
    if (at.isDeleted && count > 0) continue
    const { version, rank } = ancestors.get(id) ?? {}
    const heir = at.isDeleted || isImport ? undefined : (heirs.get(at) ?? last)
    const key = { keytype: 'NOOP', subject: `${context}had:${id}:${subject}` }
    editor.write(key, { formerId: id, of: subject, version, rank, heir, count: count + 1 })
  }
}

function purge(editor: Editor, versions: readonly Version[]): void {
  for (const { subject, version, stored } of versions.toReversed()) {
    if (stored.versions.size === 1) retire(editor, stored)
    editor.write({ keytype: 'SCHEMA', subject, version }, null)
    const { unrecorded } = editor.state.contexts.get(stored.context) ?? {}
    assert(unrecorded?.has(stored.id) !== true, 'A deleted id has a record')
  }
}

/** Removes the settings of a subject without versions. An import keeps its mode. */
function forget(editor: Editor, subject: string): void {
  const { state } = editor
  if (!state.subjects.has(subject)) editor.write({ keytype: 'DELETE_SUBJECT', subject }, null)
  if (state.versions(subject).length > 0 || state.modes.get(subject) === 'IMPORT') return
  if (state.configs.has(subject)) editor.write({ keytype: 'CONFIG', subject }, null)
  if (state.modes.has(subject)) editor.write({ keytype: 'MODE', subject }, null)
}

const deleteSubject: Change = (editor, request) => {
  const { state } = editor
  const { subject } = request
  const isPermanent = flag(request, 'permanent')
  const [all, live] = [versionsOf(state, subject, true), state.versions(subject)]
  checkWritable(state, subject)
  if (isPermanent && live.length > 0) {
    refuse(
      'SUBJECT_NOT_DELETED',
      `Subject '${subject}' was not deleted first before being permanently deleted`,
    )
  }
  if (!isPermanent && live.length === 0) {
    refuse(
      'SUBJECT_DELETED',
      `Subject '${subject}' was soft deleted. Set permanent=true to delete permanently`,
    )
  }
  const versions = isPermanent ? all : live
  checkUnreferenced(state, versions, isPermanent)
  depart(editor, subject, versions)
  if (isPermanent) purge(editor, all)
  // Compaction keeps only the last of these records, so it must cover the earlier deletions too.
  else
    editor.write({ keytype: 'DELETE_SUBJECT', subject }, { subject, version: all.at(-1)?.version })
  forget(editor, subject)
  return versions.map(({ version }) => version)
}

const deleteVersion: Change = (editor, request) => {
  const { state } = editor
  const isPermanent = flag(request, 'permanent')
  const at = versionOf(state, request, isPermanent || /^\d/.test(request.item))
  const about = `Subject '${at.subject}' Version ${at.version}`
  checkWritable(state, at.subject)
  if (isPermanent && !at.isDeleted) {
    refuse('VERSION_NOT_DELETED', `${about} was not deleted first before being permanently deleted`)
  }
  if (!isPermanent && at.isDeleted) {
    refuse('VERSION_DELETED', `${about} was soft deleted. Set permanent=true to delete permanently`)
  }
  checkUnreferenced(state, [at], isPermanent)
  depart(editor, at.subject, [at])
  if (isPermanent) purge(editor, [at])
  else writeVersion(editor, at, true)
  forget(editor, at.subject)
  return at.version
}

function oneOf(
  value: unknown,
  choices: readonly string[],
  code: 'INVALID_LEVEL' | 'INVALID_MODE',
  what: string,
): string {
  const found = choices.find(
    (choice) => typeof value === 'string' && choice === value.toUpperCase(),
  )
  return found ?? refuse(code, `Invalid ${what}. Valid values are ${choices.join(', ')}.`)
}

const setConfig: Change = (editor, request) => {
  const { state } = editor
  const { subject } = request
  const given = Object.entries(bodyOf(request)).filter(([, value]) => value !== null)
  const entries = given.map(([name, value]): [keyof Config, unknown] => {
    if (name === 'compatibility' || name === 'compatibilityLevel') {
      return ['compatibilityLevel', oneOf(value, LEVELS, 'INVALID_LEVEL', 'compatibility level')]
    }
    if (name === 'compatibilityPolicy') {
      return [name, oneOf(value, ['LENIENT', 'STRICT'], 'INVALID_LEVEL', 'compatibility policy')]
    }
    if (name === 'normalize' && typeof value === 'boolean') return [name, value]
    if (name === 'compatibilityGroup' && typeof value === 'string' && value.length < 256)
      return [name, value]
    return refuse('NOT_PERMITTED', `The setting ${shown(name)} is not supported with this value.`)
  })
  if (entries.length === 0) oneOf(null, LEVELS, 'INVALID_LEVEL', 'compatibility level')
  checkWritable(state, subject)
  if (!state.configs.has(subject)) checkRoom(state)
  const changed: Config = Object.fromEntries(entries)
  editor.write({ keytype: 'CONFIG', subject }, { ...state.configs.get(subject), ...changed })
  const { compatibilityLevel: compatibility, ...rest } = changed
  return { compatibility, ...rest }
}

const deleteConfig: Change = (editor, { subject }) => {
  const { state } = editor
  if (subject !== '' && !state.configs.has(subject))
    refuse('NO_SUBJECT', `Subject '${subject}' not found.`)
  checkWritable(state, subject)
  const before = configOf(state, subject)
  if (state.configs.has(subject)) editor.write({ keytype: 'CONFIG', subject }, null)
  return before
}

const setMode: Change = (editor, request) => {
  const { state } = editor
  const { subject } = request
  const mode = oneOf(bodyOf(request)['mode'], MODES, 'INVALID_MODE', 'mode')
  const isStarting = mode === 'IMPORT' && modeOf(state, subject) !== mode && !flag(request, 'force')
  if (isStarting && state.covered(subject).some((name) => state.versions(name).length > 0)) {
    refuse(
      'NOT_PERMITTED',
      'Cannot import since found existing subjects. Set force=true to import beside them.',
    )
  }
  if (subject !== '' && !state.modes.has(subject)) checkRoom(state)
  editor.write({ keytype: 'MODE', subject }, { mode })
  return { mode }
}

const deleteMode: Change = (editor, request) => {
  const { subject } = request
  const { modes } = editor.state
  const isContext = subject === contextOf(subject)
  for (const name of isContext && flag(request, 'recursive') ? [...modes.keys()] : []) {
    if (name !== subject && contextOf(name) === subject)
      editor.write({ keytype: 'MODE', subject: name }, null)
  }
  if (isContext && !modes.has(subject)) return { mode: modeOf(editor.state, subject) }
  const mode = modes.get(subject) ?? refuse('NO_SUBJECT', `Subject '${subject}' not found.`)
  editor.write({ keytype: 'MODE', subject }, null)
  return { mode }
}

/** The deletions and the changes of settings, by route. */
export const CHANGES: Readonly<Record<string, Change>> = {
  'DELETE /subjects/{subject}': deleteSubject,
  'DELETE /subjects/{subject}/versions/{version}': deleteVersion,
  'PUT /config': setConfig,
  'PUT /config/{subject}': setConfig,
  'DELETE /config': deleteConfig,
  'DELETE /config/{subject}': deleteConfig,
  'PUT /mode': setMode,
  'PUT /mode/{subject}': setMode,
  'DELETE /mode': deleteMode,
  'DELETE /mode/{subject}': deleteMode,
}
