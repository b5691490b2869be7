// Buttons, and links that look like them. A view has at most one primary button.
import type { ButtonHTMLAttributes, ComponentChildren, JSX } from 'preact'
import { Icon, type IconName } from './icon.tsx'

interface Look {
  readonly kind?: 'normal' | 'primary' | 'danger' | 'quiet' | undefined
  readonly small?: boolean
  readonly icon?: IconName | undefined
  /** The name of a button that shows only its icon. */
  readonly label?: string
  readonly children?: ComponentChildren
}

const classOf = ({ kind = 'normal', small, children }: Look): string =>
  `button ${kind}${small ? ' small' : ''}${children === undefined ? ' square' : ''}`

/** A button. While `busy` it shows a spinner and ignores clicks, but keeps the focus. */
export function Button(
  props: Look & { readonly busy?: boolean } & Omit<ButtonHTMLAttributes, 'label' | 'icon'>,
): JSX.Element {
  const { kind: _kind, small: _small, icon, label, busy = false, children, ...rest } = props
  return (
    <button
      type="button"
      class={classOf(props)}
      aria-label={label}
      title={label}
      {...rest}
      {...(busy && { 'aria-disabled': true, onClick: (event: Event) => event.preventDefault() })}
    >
      {busy ? <span class="spinner" /> : icon && <Icon name={icon} />}
      {children}
    </button>
  )
}

/** A link that looks like a button. */
export function LinkButton(props: Look & { readonly href: string }): JSX.Element {
  return (
    <a class={classOf(props)} href={props.href} aria-label={props.label} title={props.label}>
      {props.icon && <Icon name={props.icon} />}
      {props.children}
    </a>
  )
}

/** A button that asks for a file. */
export function FileButton(props: Look & { readonly onFile: (file: File) => void }): JSX.Element {
  const { onFile, ...look } = props
  const choose = (): void => {
    const input = Object.assign(document.createElement('input'), { type: 'file' })
    input.onchange = () => input.files?.[0] && onFile(input.files[0])
    input.click()
  }
  return <Button {...look} onClick={choose} />
}
