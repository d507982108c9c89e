/**
 * The dialog for every change. It previews the request with a dry run, shows the equivalent
 * command, and applies only the request that was previewed.
 */
import { useSignal } from '@preact/signals'
import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { Change } from '../../api/common.ts'
import type { RequestOf, ResponseOf, RouteName } from '../../api/routes.ts'
import { call, NO_RESPONSE, type RequestError, requestErrorOf } from '../api/client.ts'
import { refresh } from '../api/hooks.ts'
import { whyDisabled } from '../api/session.ts'
import { visible } from '../format.ts'
import { closeDialog, Dialog, openDialog, toast } from './dialog.tsx'
import { Field } from './form.tsx'
import { Icon, type IconName } from './icon.tsx'
import { Notice } from './layout.tsx'
import { Failure } from './resource.tsx'
import { Command, Text } from './text.tsx'

const PREVIEW_DELAY_MS = 250

type ChangeRoute = { [N in RouteName]: ResponseOf<N> extends Change ? N : never }[RouteName]

interface ChangeDialogProps<N extends ChangeRoute> {
  readonly title: string
  readonly verb: string
  readonly route: N
  /** Undefined while the form is incomplete. */
  readonly request: RequestOf<N> | undefined
  readonly isDestructive?: boolean
  /** The name that the user must type to confirm. */
  readonly confirmName?: string
  readonly details?: (result: ResponseOf<N>) => ComponentChildren
  /** Returns why the previewed change cannot be applied, or why the applied one is incomplete. */
  readonly problemOf?: (result: ResponseOf<N>) => string | null | undefined
  readonly onDone?: (result: ResponseOf<N>) => void
  readonly children?: ComponentChildren
}

interface Outcome {
  /** The request that led to this outcome, as JSON. */
  readonly key: string
  readonly result?: Change
  readonly error?: RequestError
  readonly wasSubmitted?: boolean
}

function useChange<N extends ChangeRoute>(props: ChangeDialogProps<N>) {
  const { route, request } = props
  const key = JSON.stringify(request) ?? ''
  const [outcome, setOutcome] = useState<Outcome | undefined>(undefined)
  const [isBusy, setBusy] = useState(false)
  const send = (dryRun: boolean) =>
    call(route, { ...(request as object), dryRun } as RequestOf<N>).then(
      (result) => ({ key, result: result as Change }),
      (error: unknown) => ({ key, error: requestErrorOf(error) }),
    )
  useEffect(() => {
    if (request === undefined) return setOutcome(undefined)
    let isWanted = true
    const preview = () => send(true).then((next) => isWanted && setOutcome(next))
    const timer = setTimeout(preview, outcome === undefined ? 0 : PREVIEW_DELAY_MS)
    return () => {
      isWanted = false
      clearTimeout(timer)
    }
  }, [key])
  const apply = async () => {
    setBusy(true)
    const next = await send(false)
    setBusy(false)
    refresh()
    if (!('result' in next) || props.problemOf?.(next.result as ResponseOf<N>)) {
      return setOutcome({ ...next, wasSubmitted: true })
    }
    closeDialog()
    toast(`Done: ${next.result.summary}`)
    props.onDone?.(next.result as ResponseOf<N>)
  }
  return { outcome, isReady: !isBusy && outcome?.key === key, apply }
}

export function ChangeDialog<N extends ChangeRoute>(props: ChangeDialogProps<N>) {
  const { confirmName, details } = props
  const { outcome, isReady, apply } = useChange(props)
  const typed = useSignal('')
  const { result, error, wasSubmitted } = outcome ?? {}
  const problem = result && props.problemOf?.(result as ResponseOf<N>)
  // A name with invisible characters cannot be typed, so they are left out.
  const expected = confirmName?.replace(/[\p{Cc}\p{Cf}]/gu, '')
  const isConfirmed = expected === undefined || [expected, confirmName].includes(typed.value)
  const canApply = isReady && isConfirmed && !problem && (result !== undefined || wasSubmitted)
  const submit = (event: Event) => {
    event.preventDefault()
    if (canApply) void apply()
  }
  return (
    <Dialog title={props.title}>
      <form class="dialog-body" onSubmit={submit}>
        {props.children}
        {error && <Failure error={error} />}
        {wasSubmitted && error?.code === NO_RESPONSE && (
          <p>The change may have been applied. Check before you try again.</p>
        )}
        {result && (
          <div class="stack" aria-live="polite">
            <Notice tone={problem ? 'bad' : props.isDestructive ? 'warn' : 'info'}>
              <Text value={problem || result.summary} />
            </Notice>
            {details?.(result as ResponseOf<N>)}
            {result.command !== '' && <Command text={result.command} />}
          </div>
        )}
        {expected !== undefined && (
          <Field label={`Type ${visible(expected)} to confirm`} value={typed} />
        )}
        <footer>
          <button type="button" onClick={closeDialog}>
            Cancel
          </button>
          <button
            type="submit"
            class={props.isDestructive ? 'primary danger' : 'primary'}
            disabled={!canApply}
          >
            {props.verb}
          </button>
        </footer>
      </form>
    </Dialog>
  )
}

interface ChangeButtonProps {
  readonly label: string
  readonly dialog: VNode
  readonly icon?: IconName
  readonly class?: string
  /** False if the user's ACLs forbid the change. */
  readonly isAllowed?: boolean
}

/** Opens `dialog`, or explains why the change is unavailable. */
export function ChangeButton({ label, dialog, icon, isAllowed, ...rest }: ChangeButtonProps) {
  const denial = isAllowed === false ? 'Your ACLs do not allow this operation.' : undefined
  const reason = whyDisabled('changes') ?? denial
  const explanation = reason !== undefined && (
    <Dialog title={`${label} is unavailable`}>
      <p class="dialog-body">{reason}</p>
    </Dialog>
  )
  return (
    <button type="button" class={rest.class} onClick={() => openDialog(explanation || dialog)}>
      {explanation ? <Icon name="access" /> : icon && <Icon name={icon} />}
      {label}
    </button>
  )
}
