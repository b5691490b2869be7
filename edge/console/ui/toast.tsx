// Brief confirmations in a corner. An error that needs a decision belongs in its view instead.
import type { JSX } from 'preact'
import { createStore, useStore } from '../app/store.ts'
import { cut } from './format.ts'
import { Icon } from './icon.tsx'

const TOASTS_MAX = 3
const SHOWN_MS = 6000

const toasts = createStore<readonly { text: string; tone: 'good' | 'bad' }[]>([])

/** Shows a sentence for a few seconds. */
export function toast(text: string, tone: 'good' | 'bad' = 'good'): void {
  const added = { text: cut(text, 300), tone }
  toasts.set([...toasts.get(), added].slice(-TOASTS_MAX))
  setTimeout(() => toasts.set(toasts.get().filter((one) => one !== added)), SHOWN_MS)
}

/** The place where toasts appear. */
export function Toasts(): JSX.Element {
  return (
    <div class="toasts" role="status">
      {useStore(toasts).map((one) => (
        <p key={one} class={`toast tone-${one.tone}`}>
          <Icon name={one.tone} />
          {one.text}
        </p>
      ))}
    </div>
  )
}
