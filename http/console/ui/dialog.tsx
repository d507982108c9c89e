/** Modal dialogs and the toast. The native element traps the focus and closes on Escape. */
import { signal } from '@preact/signals'
import type { ComponentChildren, VNode } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { Icon, IconButton } from './icon.tsx'
import { Text } from './text.tsx'

const TOAST_MS = 6000

interface ToastOptions {
  /** Links to the result of the action. */
  readonly href?: string
  readonly isFailure?: boolean
}

const current = signal<VNode | undefined>()
const message = signal<(ToastOptions & { text: string }) | undefined>()

export function openDialog(dialog: VNode): void {
  current.value = dialog
}

export function closeDialog(): void {
  current.value = undefined
}

/** Reports the outcome of an action. */
export function toast(text: string, options: ToastOptions = {}): void {
  const shown = { text, ...options }
  message.value = shown
  setTimeout(() => {
    if (message.value === shown) message.value = undefined
  }, TOAST_MS)
}

export function Overlays() {
  const shown = message.value
  return (
    <>
      {current.value}
      <div role="status">
        {shown && (
          <div class="toast">
            <Icon name={shown.isFailure ? 'bad' : 'good'} />
            <Text value={shown.text} />
            {shown.href && <a href={shown.href}>View</a>}
          </div>
        )}
      </div>
    </>
  )
}

interface DialogProps {
  readonly title: string
  readonly class?: string
  /** Needed if the dialog was not opened with `openDialog`. */
  readonly onClose?: () => void
  readonly children: ComponentChildren
}

export function Dialog({ title, children, onClose = closeDialog, ...rest }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    const dialog = element.current!
    dialog.showModal()
    dialog.querySelector<HTMLElement>('form :is(input, select, textarea)')?.focus()
    return () => dialog.close() // returns the focus to the element that had it
  }, [])
  return (
    <dialog ref={element} class={rest.class} aria-label={title} onCancel={onClose}>
      <header>
        <h2>
          <Text value={title} />
        </h2>
        <IconButton icon="close" label="Close" onClick={onClose} />
      </header>
      {children}
    </dialog>
  )
}
