// Resolves Kafka's `${provider:path:key}` references (KIP-421) with the three providers that come
// with Kafka: file, directory and environment. Kafka keeps a reference that it cannot resolve as
// the value. Here that is an error, because the text of a reference must never become a secret.
// The caller reads the files.
import { UsageError } from '../../base/errors.ts'
import { readProperties } from '../properties.ts'
import { listItems } from '../setting.ts'

const PACKAGE = 'org.apache.kafka.common.config.provider.'
const CLASSES = ['FileConfigProvider', 'DirectoryConfigProvider', 'EnvVarConfigProvider']
const REFERENCE = /\$\{([^}:]*):(?:([^}]*?):)?([^}]*)\}/g
/** The provider names of Kafka's documentation. */
const USUAL_NAMES = ['file', 'dir', 'directory', 'env']

/** Whether the setting declares or configures a provider. */
export const isProviderSetting = (name: string): boolean => /^config\.providers(\.|$)/.test(name)

/** The inputs of the providers. */
export interface ProviderSources {
  /** Returns a `config.providers*` setting. */
  readonly setting: (name: string) => string | undefined
  readonly environment: Readonly<Record<string, string | undefined>>
  /** Returns the text of a file. Throws UsageError. */
  readonly read: (path: string) => string
}

/** The setting in which a reference occurs. */
export interface Referrer {
  readonly name: string
  readonly value: string
  readonly place: string
  readonly isSecret: boolean
}

interface Reference {
  readonly provider: string
  readonly path: string
  readonly key: string
}

/** Removes `.` and `..` without following symbolic links, as Kafka does. */
function segmentsOf(path: string): string[] {
  const segments: string[] = []
  for (const part of path.split('/')) {
    if (part === '..') segments.pop()
    else if (part !== '' && part !== '.') segments.push(part)
  }
  return segments
}

const isInside = (path: string, folder: string): boolean =>
  path.startsWith('/') && segmentsOf(folder).every((part, at) => segmentsOf(path)[at] === part)

function matchesWhole(pattern: string, text: string): boolean {
  try {
    return new RegExp(`^(?:${pattern})$`).test(text)
  } catch {
    return false
  }
}

function lookUp({ provider, path, key }: Reference, sources: ProviderSources): string {
  const prefix = `config.providers.${provider}.`
  const own = (name: string): string | undefined => sources.setting(prefix + name)?.trim()
  const refuse = (reason: string): never => {
    throw new UsageError(reason)
  }
  const kind = CLASSES.find((name) => own('class') === PACKAGE + name)
  if (kind === undefined) {
    return refuse(`${prefix}class must be one of ${CLASSES.join(', ')}, after ${PACKAGE}`)
  }
  if (kind === 'EnvVarConfigProvider') {
    if (path !== '') return refuse('an environment variable has no path')
    if (!matchesWhole(own('param.allowlist.pattern') ?? '.*', key)) {
      return refuse(`${prefix}param.allowlist.pattern does not match ${key}`)
    }
    const value = Object.hasOwn(sources.environment, key) ? sources.environment[key] : undefined
    return value ?? refuse(`the variable ${key} is not set`)
  }
  if (path === '') return refuse(`write \${${provider}:PATH:KEY}`)
  const allowed = listItems(own('param.allowed.paths') ?? '')
  if (allowed.length > 0 && !allowed.some((folder) => isInside(path, folder))) {
    return refuse(`${path} is outside ${prefix}param.allowed.paths`)
  }
  if (kind === 'DirectoryConfigProvider') {
    return key.includes('/')
      ? refuse('the key must be a file name')
      : sources.read(`${path}/${key}`)
  }
  const entry = [...readProperties(sources.read(path))].findLast(({ name }) => name === key)
  return entry?.value ?? refuse(`${path} has no key ${key}`)
}

/**
 * Returns the value with its references replaced. A result is not searched for references again.
 * Throws UsageError. Text that names no declared provider stays, as in Kafka, unless it is meant
 * as a reference to a secret.
 */
export function resolveReferences(
  { name, value, place, isSecret }: Referrer,
  sources: ProviderSources,
  warn: (warning: string) => void,
): string {
  const declared = listItems(sources.setting('config.providers') ?? '')
  const subject = `setting ${name} (${place})`
  const replace = (text: string, provider: string, path = '', key = ''): string => {
    if (declared.includes(provider)) return lookUp({ provider, path, key }, sources)
    const reason = 'config.providers does not list the provider of its reference'
    const isMeant = text === value.trim() || USUAL_NAMES.includes(provider)
    if (isSecret && isMeant) throw new UsageError(reason)
    warn(`The value of ${subject} is used as written: ${reason}`)
    return text
  }
  if (/^\s*\$\{\w+\}\s*$/.test(value)) {
    warn(`The value of ${subject} is used as written: only \${provider:...} is replaced`)
  }
  try {
    const resolved = value.replace(REFERENCE, replace)
    // Kafka trims every value, so a file may end in a line break.
    return resolved === value ? value : resolved.trim()
  } catch (cause) {
    if (!(cause instanceof UsageError)) throw cause
    throw new UsageError(`Cannot resolve ${subject}: ${cause.message}`, { cause })
  }
}
