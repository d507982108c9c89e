/** Modal dialogs and toasts. The native element traps the focus and closes on Escape. */
import { signal } from '@preact/signals'
import type { ComponentChildren, VNode } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { Icon, IconButton } from './icon.tsx'
import { Message, Text } from './text.tsx'

const TOAST_MS = 6000
const TOASTS_MAX = 4

interface ToastOptions {
  /** Links to the result of the action. */
  readonly href?: string | undefined
  readonly tone?: 'good' | 'info' | 'warn' | 'bad'
  /** Keeps the toast until it is dismissed. That is the default for a warning or a failure. */
  readonly stays?: boolean
  /** Replaces the earlier toasts with the same subject. */
  readonly subject?: string
}

type Toast = ToastOptions & { readonly text: string }

const current = signal<VNode | undefined>()
const toasts = signal<readonly Toast[]>([])
/** The open dialogs. The last one is on top. */
const layers = signal<readonly object[]>([])

export function openDialog(dialog: VNode): void {
  current.value = dialog
}

export function closeDialog(): void {
  current.value = undefined
}

function dismiss(shown: Toast): void {
  toasts.value = toasts.value.filter((one) => one !== shown)
}

/** Reports the outcome of an action. */
export function toast(text: string, options: ToastOptions = {}): void {
  const { tone = 'good', stays = tone === 'warn' || tone === 'bad' } = options
  const shown = { ...options, text, tone, stays }
  const isCurrent = ({ subject }: Toast) => subject === undefined || subject !== shown.subject
  toasts.value = [...toasts.value.filter((one) => one.stays && isCurrent(one)), shown].slice(
    -TOASTS_MAX,
  )
  if (!stays) setTimeout(() => dismiss(shown), TOAST_MS)
}

/** A modal dialog covers and disables all else, so the top one renders the toasts. */
function Toasts({ layer }: { layer?: object }) {
  const shown = layers.value.at(-1) === layer ? toasts.value : []
  return (
    <div class="toasts" role="status">
      {shown.map((one) => (
        <div class="toast">
          <Icon name={one.tone!} />
          <span>
            <Message value={one.text} />
          </span>
          {one.href && <a href={one.href}>View</a>}
          {one.stays && <IconButton icon="close" label="Dismiss" onClick={() => dismiss(one)} />}
        </div>
      ))}
    </div>
  )
}

export function Overlays() {
  useLayoutEffect(
    () => () => {
      toasts.value = []
    },
    [],
  )
  return (
    <>
      {current.value}
      <Toasts />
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
    layers.value = [...layers.value, element]
    return () => {
      layers.value = layers.value.filter((one) => one !== element)
      dialog.close() // returns the focus to the element that had it
    }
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
      <Toasts layer={element} />
    </dialog>
  )
}
