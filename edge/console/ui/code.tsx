// Text to read exactly or to take away: code blocks, the clipboard and downloads.
import type { JSX } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { Button } from './button.tsx'
import { cut, formatNumber } from './format.ts'
import { toast } from './toast.tsx'

const SHOWN_LENGTH_MAX = 50_000

/** Copies text. Pages on plain HTTP have no clipboard API, so they use the older command. */
async function copyText(text: string): Promise<void> {
  if (isSecureContext) return navigator.clipboard.writeText(text)
  const fill = (event: ClipboardEvent): void => {
    event.clipboardData?.setData('text/plain', text)
    event.preventDefault()
  }
  document.addEventListener('copy', fill)
  const isCopied = document.execCommand('copy')
  document.removeEventListener('copy', fill)
  if (!isCopied) throw new Error('The browser refused to copy')
}

/** Saves data as a file. */
export function download(name: string, data: BlobPart): void {
  const link = document.createElement('a')
  link.href = URL.createObjectURL(new Blob([data], { type: 'application/octet-stream' }))
  link.download = name
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000)
}

/** A small button that copies text. With children it shows them as its label. */
export function Copy(props: {
  readonly text: string | (() => string)
  readonly label?: string
  readonly children?: string
}): JSX.Element {
  const { text, children, label = children ?? 'Copy' } = props
  const [isCopied, setCopied] = useState(false)
  useEffect(() => {
    const timer = isCopied ? setTimeout(() => setCopied(false), 1500) : undefined
    return () => clearTimeout(timer)
  }, [isCopied])
  const copy = (): void =>
    void copyText(typeof text === 'string' ? text : text()).then(
      () => setCopied(true),
      () => toast('The browser refused to copy. Select the text instead.', 'bad'),
    )
  return (
    <Button
      kind={children === undefined ? 'quiet' : 'normal'}
      small
      icon={isCopied ? 'check' : 'copy'}
      label={isCopied ? 'Copied' : label}
      onClick={copy}
    >
      {children}
    </Button>
  )
}

/** Preformatted text with a copy button. Long text is truncated on the screen, but copied whole. */
export function Code(props: {
  readonly text: string
  /** What the text is, for the copy button: "command" gives "Copy command". */
  readonly label?: string
  /** Whether long lines wrap instead of scrolling. */
  readonly wrap?: boolean
}): JSX.Element {
  const { text, label = '', wrap = false } = props
  return (
    <div class="code">
      <pre tabIndex={0} class={wrap ? 'wrap' : undefined}>
        {cut(text, SHOWN_LENGTH_MAX)}
      </pre>
      <Copy text={text} label={`Copy ${label}`.trim()} />
      {text.length > SHOWN_LENGTH_MAX && (
        <p class="quiet">
          The first {formatNumber(SHOWN_LENGTH_MAX)} of {formatNumber(text.length)} characters.
        </p>
      )}
    </div>
  )
}
