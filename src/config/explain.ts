// Builds the rows for `config explain`: every broker setting with its value, source and
// description.
import { redactUrls } from '../base/redact.ts'
import { settingsWithOverrides } from './broker-settings.ts'
import type { LoadedSettings } from './load.ts'
import { environmentName } from './load.ts'

/** One row of `config explain`. */
export interface ExplainedSetting {
  readonly name: string
  /** The value as text, or null if unset. Passwords and the credentials in URLs are masked. */
  readonly value: string | null
  readonly source: 'default' | 'file' | 'environment' | 'flag'
  readonly default: string | null
  readonly type: string
  readonly doc: string
  /** The environment variable for this setting. */
  readonly environment: string
  /** Whether the setting can change at runtime. */
  readonly dynamic: boolean
  /** Why the setting has no effect and what to use instead. Null if it has an effect. */
  readonly noEffect: string | null
}

/** Returns one row for each broker setting, sorted by name. */
export const explainSettings = (loaded: LoadedSettings): readonly ExplainedSetting[] =>
  settingsWithOverrides(loaded.values.keys()).map((setting) => {
    const { name, type, doc } = setting
    const configured = loaded.values.get(name)
    const value = configured ?? setting.default
    return {
      name,
      value: type === 'password' && value !== null ? '(hidden)' : value && redactUrls(value),
      source: loaded.origins.get(name)?.source ?? 'default',
      default: setting.default,
      type,
      doc,
      environment: environmentName(name),
      dynamic: setting.dynamic === true,
      noEffect: setting.noEffect ?? null,
    }
  })
