// Reads the parts of a request to the registry, and finds the versions and settings that it names.
import { GLOBAL_CONTEXT, contextOf, qualified } from '../../ports/contexts.ts'
import type { RegistryRequest } from '../../ports/schemas.ts'
import { isObject, parseJson, shown } from '../json-text.ts'
import { SchemaError } from '../limits.ts'
import { refuse } from './errors.ts'
import { isPositive, type Config } from './records.ts'
import type { State, Version } from './state.ts'

const SUBJECT_LENGTH_MAX = 255

/** Whether a query parameter is true. */
export const flag = ({ query }: RegistryRequest, name: string): boolean =>
  query[name]?.[0]?.toLowerCase() === 'true'

/** Returns a subject as the registry stores it. Throws if it is invalid. */
export function subjectOf(name: string, context = ''): string {
  const subject = qualified(context, name)
  const own = contextOf(subject)
  if (own === GLOBAL_CONTEXT || subject.startsWith(':.', own.length) || subject.startsWith(':*:')) {
    refuse('INVALID_SUBJECT', `The subject ${shown(subject)} has no valid context.`)
  }
  if (subject === own || subject.length > SUBJECT_LENGTH_MAX || /[\p{Cc}\p{Cs}]/u.test(subject)) {
    const rule = `1 to ${SUBJECT_LENGTH_MAX} characters, and no control characters`
    refuse('INVALID_SUBJECT', `The subject ${shown(subject)} is not valid: it must have ${rule}.`)
  }
  return subject
}

/** Like `subjectOf`, but it also takes a context, because that has settings too. */
export function scopeOf(name: string, context = ''): string {
  const scope = qualified(context, name.replace(/^:\.[^:]*$/, '$&:'))
  if (scope !== contextOf(scope)) return subjectOf(scope)
  return scope === GLOBAL_CONTEXT ? scope : contextOf(subjectOf(`${scope}-`))
}

/** Parses the body. */
export function bodyOf({ body }: RegistryRequest): Readonly<Record<string, unknown>> {
  try {
    const json = parseJson(body)
    return isObject(json) ? json : refuse('BAD_REQUEST', 'The body must be a JSON object.')
  } catch (error) {
    if (!(error instanceof SchemaError)) throw error
    return refuse('BAD_REQUEST', `Cannot read the body: ${error.message}.`)
  }
}

/** Returns the versions of a subject. Throws if it has none. */
export function versionsOf(state: State, subject: string, includesDeleted: boolean): Version[] {
  const versions = state.versions(subject, includesDeleted)
  return versions.length > 0 ? versions : refuse('NO_SUBJECT', `Subject '${subject}' not found.`)
}

/** Returns the version that the request names. */
export function versionOf(
  state: State,
  request: RegistryRequest,
  includesDeleted: boolean,
): Version {
  const { subject, item } = request
  const isLatest = item === 'latest' || item === '-1'
  if (!isLatest && !(/^\d+$/.test(item) && isPositive(Number(item)))) {
    const allowed = 'Use a number from 1 to 2^31-1, or "latest".'
    refuse(
      'INVALID_VERSION',
      `The specified version ${shown(item)} is not a valid version id. ${allowed}`,
    )
  }
  const versions = versionsOf(state, subject, includesDeleted)
  const found = isLatest
    ? versions.at(-1)
    : versions.find(({ version }) => version === Number(item))
  return found ?? refuse('NO_VERSION', `Version ${item} not found.`)
}

/** Returns the settings of a subject, with those of its context for the ones that it lacks. */
export const configOf = (
  { configs }: State,
  subject: string,
): Config & { compatibilityLevel: string } => ({
  compatibilityLevel: 'BACKWARD',
  ...configs.get(GLOBAL_CONTEXT),
  ...configs.get(contextOf(subject)),
  ...configs.get(subject),
})

/** Returns the mode that applies to a subject. */
export function modeOf({ modes }: State, subject: string): string {
  const outer = [contextOf(subject), GLOBAL_CONTEXT]
  if (['', ...outer].some((at) => modes.get(at) === 'READONLY_OVERRIDE')) return 'READONLY_OVERRIDE'
  return [subject, ...outer].map((at) => modes.get(at)).find(Boolean) ?? 'READWRITE'
}
