// Describes and changes this broker's log levels (KIP-412). The levels are not stored, so a restart
// resets them. SettingAdmin checks the rights and audits the changes.
import { ErrorCode } from '../../base/error-codes.ts'
import { ConfigOperation, type ConfigChange } from '../../cluster/decide/configs.ts'
import { errorOutcome, OK, type Outcome } from '../../cluster/decision.ts'
import { rowsOf } from '../../config/setting.ts'
import { ConfigSource, type ResolvedSetting } from '../../config/settings.ts'
import { LOG_THRESHOLDS, ROOT_LOGGER, type LogLevels } from '../../ports/telemetry.ts'
import type { Actor } from './actor.ts'

type Loggers = Actor<'selfId' | 'logLevels'>

const invalid = (text: string): Outcome => errorOutcome(ErrorCode.INVALID_REQUEST, text)

function levelsOf({ selfId, logLevels }: Loggers, brokerId: string): LogLevels | Outcome {
  if (brokerId !== String(selfId)) {
    return invalid(`Unexpected broker id, expected ${selfId}, but received ${brokerId}`)
  }
  return logLevels ?? invalid('The log levels of this broker are fixed.')
}

/** Returns each logger as a setting. */
export function describeLoggers(actor: Loggers, brokerId: string): ResolvedSetting[] | Outcome {
  const levels = levelsOf(actor, brokerId)
  if ('code' in levels) return levels
  return [...levels.all()].map(([name, level]) => ({
    setting: rowsOf('string')(name, null, 'Minimum severity of the lines that are logged.'),
    value: level.toUpperCase(),
    source: ConfigSource.DYNAMIC_BROKER_LOGGER,
    layers: [],
  }))
}

/** Applies all steps or none. A deleted level follows the root logger again. */
export function alterLoggers(actor: Loggers, change: ConfigChange, validateOnly: boolean): Outcome {
  const levels = levelsOf(actor, change.resourceName)
  if ('code' in levels) return levels
  if (change.steps === undefined) return invalid('Use IncrementalAlterConfigs for log levels.')
  const known = levels.all()
  const wanted = new Map<string, Parameters<LogLevels['set']>[1]>()
  for (const { name, value, operation } of change.steps) {
    if (wanted.has(name)) return invalid('Error due to duplicate config keys.')
    if (!known.has(name)) {
      const text = `Logger ${name} does not exist: use root, or an event that has already occurred.`
      return errorOutcome(ErrorCode.INVALID_CONFIG, text)
    }
    if (operation === ConfigOperation.DELETE) {
      if (name === ROOT_LOGGER) return invalid('The level of the root logger cannot be removed.')
      wanted.set(name, null)
      continue
    }
    if (operation !== ConfigOperation.SET) return invalid('A log level is not a list.')
    const level = LOG_THRESHOLDS.find((threshold) => threshold.toUpperCase() === value)
    if (level === undefined) {
      const all = LOG_THRESHOLDS.join(', ').toUpperCase()
      return errorOutcome(ErrorCode.INVALID_CONFIG, `The level of ${name} must be one of ${all}.`)
    }
    wanted.set(name, level)
  }
  if (!validateOnly) for (const [name, level] of wanted) levels.set(name, level)
  return OK
}
