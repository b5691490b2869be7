// Form controls. Each has a label, which `bare` shows only to screen readers, as in a toolbar.
import type { ComponentChildren, JSX, Ref } from 'preact'
import { useId } from 'preact/hooks'
import { Icon } from './icon.tsx'

interface Labelled {
  readonly label: string
  readonly bare?: boolean
  readonly hint?: ComponentChildren
  /** Why the value is invalid. */
  readonly error?: string | null | undefined
}

interface Control<T> extends Labelled {
  readonly value: T
  readonly onChange: (value: T) => void
  readonly disabled?: boolean
  readonly required?: boolean
  readonly autofocus?: boolean
}

interface Wiring {
  readonly id: string
  readonly 'aria-describedby': string | undefined
  readonly 'aria-invalid': boolean
}

/** A label and a hint around any control. Spread the argument of `children` on the control. */
export function Field(
  props: Labelled & { readonly children: (wiring: Wiring) => ComponentChildren },
): JSX.Element {
  const id = useId()
  const note = props.error || props.hint
  const noteId = note ? `${id}-note` : undefined
  return (
    <div class="field">
      <label for={id} class={props.bare ? 'unseen' : undefined}>
        {props.label}
      </label>
      {props.children({ id, 'aria-describedby': noteId, 'aria-invalid': Boolean(props.error) })}
      {note && (
        <p id={noteId} class={props.error ? 'field-note toned tone-bad' : 'field-note'}>
          {note}
        </p>
      )}
    </div>
  )
}

/** A line of text, or several if `rows` is set. A number is text too, so that it can be empty. */
export function TextField(
  props: Control<string> & {
    readonly type?: 'text' | 'password' | 'number' | 'datetime-local'
    readonly rows?: number
    readonly mono?: boolean
    readonly placeholder?: string | undefined
    readonly autocomplete?: string
    readonly list?: string
    readonly min?: number
    readonly max?: number
    readonly step?: number
  },
): JSX.Element {
  const { label, bare = false, hint, error, onChange, mono, rows, type = 'text', ...rest } = props
  // Preact's types accept each of these, but not their union.
  const inputType = type as 'text'
  const shared = {
    class: mono ? 'input mono' : 'input',
    autocomplete: 'off',
    autocapitalize: 'off' as const,
    spellcheck: false,
    onInput: (event: { currentTarget: { value: string } }) => onChange(event.currentTarget.value),
    ...rest,
  }
  return (
    <Field label={label} bare={bare} hint={hint} error={error}>
      {(wiring) =>
        rows === undefined ? (
          <input type={inputType} {...shared} {...wiring} />
        ) : (
          <textarea rows={rows} {...shared} {...wiring} />
        )
      }
    </Field>
  )
}

const SUGGESTIONS_MAX = 50

/** A line of text that suggests the names which contain it. It suits lists of any length. */
export function SuggestField(
  props: Control<string> & {
    readonly suggestions: readonly string[]
    readonly placeholder?: string
  },
): JSX.Element {
  const { suggestions, ...rest } = props
  const id = useId()
  const part = props.value.toLowerCase()
  const matches = suggestions.filter((name) => name.toLowerCase().includes(part))
  return (
    <>
      <TextField list={id} {...rest} />
      <datalist id={id}>
        {matches.slice(0, SUGGESTIONS_MAX).map((name) => (
          <option value={name} />
        ))}
      </datalist>
    </>
  )
}

/** A choice, as its value or as its value and label. */
export type Option<T extends string> = T | readonly [value: T, label: string]

const pairOf = <T extends string>(option: Option<T>): readonly [T, string] =>
  typeof option === 'string' ? [option, option] : option

/** A drop-down list. */
export function Select<T extends string>(
  props: Control<T> & { readonly options: readonly Option<T>[] },
): JSX.Element {
  const { label, bare = false, hint, error, onChange, options, ...rest } = props
  return (
    <Field label={label} bare={bare} hint={hint} error={error}>
      {(wiring) => (
        <select
          class="input"
          onChange={(event) => onChange(event.currentTarget.value as T)}
          {...rest}
          {...wiring}
        >
          {options.map(pairOf).map(([value, text]) => (
            <option value={value}>{text}</option>
          ))}
        </select>
      )}
    </Field>
  )
}

/** A few choices side by side. */
export function Segmented<T extends string>(props: {
  readonly label: string
  readonly value: T
  readonly options: readonly Option<T>[]
  readonly onChange: (value: T) => void
}): JSX.Element {
  return (
    <div class="segmented" role="group" aria-label={props.label}>
      {props.options.map(pairOf).map(([value, text]) => (
        <button
          type="button"
          aria-pressed={value === props.value}
          onClick={() => props.onChange(value)}
        >
          {text}
        </button>
      ))}
    </div>
  )
}

/** A checkbox with its label beside it. */
export function Checkbox(props: Omit<Control<boolean>, 'bare' | 'error' | 'hint'>): JSX.Element {
  const { label, value, onChange, ...rest } = props
  return (
    <label class="checkbox">
      <input
        type="checkbox"
        checked={value}
        onChange={(event) => onChange(event.currentTarget.checked)}
        {...rest}
      />
      {label}
    </label>
  )
}

/** A filter box. The key `/` focuses the first one on the page. */
export function SearchField(props: {
  readonly label: string
  readonly value: string
  readonly onChange: (value: string) => void
  readonly placeholder?: string
  readonly inputRef?: Ref<HTMLInputElement>
}): JSX.Element {
  return (
    <div class="search">
      <Icon name="search" />
      <input
        ref={props.inputRef ?? null}
        class="input"
        type="search"
        aria-label={props.label}
        aria-keyshortcuts="/"
        placeholder={props.placeholder ?? props.label}
        autocapitalize="off"
        spellcheck={false}
        value={props.value}
        onInput={(event) => props.onChange(event.currentTarget.value)}
      />
    </div>
  )
}

/** Handles the key `/` for the whole page. */
export function focusSearch(event: KeyboardEvent): void {
  const isTyping = (event.target as Element).closest('input, textarea, select, dialog') !== null
  const field = document.querySelector<HTMLElement>('.search input')
  if (event.key !== '/' || event.ctrlKey || event.metaKey || isTyping || field === null) return
  event.preventDefault()
  field.focus()
}
