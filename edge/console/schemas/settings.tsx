// The compatibility level and the mode of a subject. The empty subject stands for the defaults.
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { api } from '../app/api.ts'
import { reloadAll, useLoad, type Resource } from '../app/hooks.ts'
import { useMay } from '../app/rights.ts'
import { Badge, Button, FormDialog, Select, toast } from '../ui/index.ts'
import { segmentOf } from './registry.ts'

const LEVELS: Readonly<Record<string, string>> = {
  BACKWARD: 'A new version must read the data of the latest version.',
  BACKWARD_TRANSITIVE: 'A new version must read the data of all versions.',
  FORWARD: 'The latest version must read the data of a new version.',
  FORWARD_TRANSITIVE: 'All versions must read the data of a new version.',
  FULL: "A new version and the latest version must read each other's data.",
  FULL_TRANSITIVE: "A new version and all versions must read each other's data.",
  NONE: 'A new version must only be valid.',
}
const MODES: Readonly<Record<string, string>> = {
  READWRITE: 'New versions and deletions are allowed.',
  READONLY: 'New versions, deletions and changes of the level are refused.',
  READONLY_OVERRIDE: 'As a default, this also makes subjects with a mode of their own read-only.',
  IMPORT: 'Only schemas that bring their id are accepted, without a compatibility check.',
}

interface Pair {
  readonly level: string
  readonly mode: string
}

/** The settings that apply. `own` has an empty text for one that is inherited. */
export interface Settings extends Pair {
  readonly own: Pair
  readonly defaults: Pair
}

const suffixOf = (subject: string): string => subject && `/${segmentOf(subject)}`

async function readPair(subject: string, signal: AbortSignal): Promise<Pair> {
  const read = (kind: string): Promise<{ compatibilityLevel?: string; mode?: string }> =>
    api(`/${kind}${suffixOf(subject)}`, { signal, allow: [404] })
  const [config, mode] = await Promise.all([read('config'), read('mode')])
  return { level: config.compatibilityLevel ?? '', mode: mode.mode ?? '' }
}

/** Loads the settings of a subject. */
export const useSettings = (subject: string): Resource<Settings> =>
  useLoad(subject, async (signal) => {
    const reading = readPair('', signal)
    const [defaults, own] = await Promise.all([
      reading,
      subject ? readPair(subject, signal) : reading,
    ])
    const mode = defaults.mode === 'READONLY_OVERRIDE' ? defaults.mode : own.mode || defaults.mode
    return { level: own.level || defaults.level, mode, own, defaults }
  })

interface Props {
  readonly subject: string
  readonly settings: Settings | undefined
}

/** The level and the mode beside a title. */
export function SettingsBadges({ settings }: Pick<Props, 'settings'>): JSX.Element | null {
  if (settings === undefined) return null
  const { level, mode } = settings
  return (
    <>
      <Badge title={LEVELS[level]}>{level}</Badge>
      <Badge title={MODES[mode]} tone={mode === 'READWRITE' ? 'neutral' : 'warn'}>
        {mode}
      </Badge>
    </>
  )
}

/** The button that changes the settings, if the person may. */
export function SettingsButton({ subject, settings }: Props): JSX.Element | null {
  const [opened, setOpened] = useState<Settings>()
  const may = useMay()
  const mayChange = subject
    ? may('alterConfigs', 'subject', subject)
    : may('alterConfigs', 'topic', '_schemas')
  if (!mayChange) return null
  return (
    <>
      <Button disabled={!settings} onClick={() => setOpened(settings)}>
        {subject ? 'Settings' : 'Defaults'}
      </Button>
      {opened && (
        <SettingsDialog subject={subject} {...opened} onClose={() => setOpened(undefined)} />
      )}
    </>
  )
}

function SettingsDialog(props: Settings & { subject: string; onClose: () => void }): JSX.Element {
  const { subject, own, defaults } = props
  const [level, setLevel] = useState(own.level)
  const [mode, setMode] = useState(own.mode)
  const submit = async (): Promise<void> => {
    const changes = [
      ['config', 'compatibility', level, own.level],
      ['mode', 'mode', mode, own.mode],
    ] as const
    try {
      // The level can change only while the mode allows it.
      const ordered = props.mode.startsWith('READONLY') ? changes.toReversed() : changes
      for (const [kind, member, value, before] of ordered) {
        const options = value ? { method: 'PUT' as const, json: { [member]: value } } : undefined
        if (value !== before)
          await api(`/${kind}${suffixOf(subject)}`, options ?? { method: 'DELETE' })
      }
    } finally {
      reloadAll()
    }
    toast('Changed the settings.')
  }
  const optionsOf = (all: object, inherited: string) => [
    ...(subject ? [['', `Default (${inherited})`] as const] : []),
    ...Object.keys(all),
  ]
  const reset = own.level && !level ? " This also resets the rest of the subject's config." : ''
  return (
    <FormDialog
      title={subject ? `Settings of ${subject}` : 'Defaults of all subjects'}
      action="Save"
      onSubmit={submit}
      onClose={props.onClose}
    >
      <Select
        label="Compatibility"
        options={optionsOf(LEVELS, defaults.level)}
        hint={`${LEVELS[level || defaults.level]}${reset}`}
        value={level}
        onChange={setLevel}
      />
      <Select
        label="Mode"
        options={optionsOf(MODES, defaults.mode)}
        hint={MODES[mode || defaults.mode]}
        value={mode}
        onChange={setMode}
      />
    </FormDialog>
  )
}
