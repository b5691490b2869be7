// Modal dialogs on the browser's own element, which traps the focus and closes on Escape. A dialog
// is open while it is rendered: `{isOpen && <Dialog onClose={() => setOpen(false)} />}`.
import type { ComponentChildren, JSX } from 'preact'
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { useAction } from '../app/hooks.ts'
import { Button } from './button.tsx'
import { TextField } from './fields.tsx'
import { cut } from './format.ts'
import { ErrorNotice } from './states.tsx'

interface DialogProps {
  readonly title: string
  readonly onClose: () => void
  readonly wide?: boolean
  readonly children?: ComponentChildren
}

interface FormProps extends DialogProps {
  /** The text of the submit button, a verb. */
  readonly action: string
  /** Does the work. The dialog closes if it succeeds, and shows the error if it throws. */
  readonly onSubmit: () => unknown
  readonly danger?: boolean
  readonly disabled?: boolean
}

/** A dialog with any content. `footer` holds its buttons. */
export function Dialog(
  props: DialogProps & { readonly footer?: ComponentChildren; readonly onSubmit?: () => void },
): JSX.Element {
  const { title, onClose, onSubmit, wide, footer, children } = props
  const dialog = useRef<HTMLDialogElement>(null)
  const id = useId()
  useLayoutEffect(() => {
    const element = dialog.current
    element?.showModal()
    // Closing returns the focus to the control that opened it.
    return () => element?.close()
  }, [])
  const submit = (event: Event): void => {
    event.preventDefault()
    onSubmit?.()
  }
  return (
    <dialog
      ref={dialog}
      class={wide ? 'dialog wide' : 'dialog'}
      aria-labelledby={id}
      onClose={(event) => event.currentTarget.isConnected && onClose()}
    >
      <form onSubmit={submit}>
        <h2 id={id}>{cut(title)}</h2>
        <div class="dialog-body">{children}</div>
        {footer && <div class="dialog-foot">{footer}</div>}
        <Button kind="quiet" small icon="close" label="Close" onClick={onClose} />
      </form>
    </dialog>
  )
}

/** A dialog with fields and one action. */
export function FormDialog(props: FormProps): JSX.Element {
  const { action, onSubmit, danger, disabled = false, children, ...dialog } = props
  const { run, isBusy, error } = useAction(async () => {
    await onSubmit()
    dialog.onClose()
  })
  const end = useRef<HTMLDivElement>(null)
  // In a long form, the error would be out of sight.
  useLayoutEffect(() => void end.current?.scrollIntoView({ block: 'nearest' }), [error])
  const footer = (
    <>
      <Button onClick={dialog.onClose}>Cancel</Button>
      <Button type="submit" kind={danger ? 'danger' : 'primary'} busy={isBusy} disabled={disabled}>
        {action}
      </Button>
    </>
  )
  return (
    <Dialog {...dialog} footer={footer} onSubmit={run}>
      {children}
      {error && (
        <div ref={end}>
          <ErrorNotice error={error} />
        </div>
      )}
    </Dialog>
  )
}

/** Asks before something that cannot be undone. If `name` is set, the person must type it. */
export function ConfirmDialog(props: FormProps & { readonly name?: string }): JSX.Element {
  const { name, children, disabled = false, ...form } = props
  const [typed, setTyped] = useState('')
  return (
    <FormDialog danger {...form} disabled={disabled || (name !== undefined && typed !== name)}>
      {children && <div class="stack">{children}</div>}
      {name !== undefined && (
        <TextField label={`Type ${name} to confirm`} mono value={typed} onChange={setTyped} />
      )}
    </FormDialog>
  )
}
