/**
 * The dialog for every change. It previews the request with a dry run, shows the equivalent
 * command, and applies only the request and the plan that were previewed.
 */
import { useSignal } from '@preact/signals'
import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { type Change, PLAN_OUTDATED } from '../../api/common.ts'
import type { RequestOf, ResponseOf, RouteName } from '../../api/routes.ts'
import { call, NO_RESPONSE, type RequestError, requestErrorOf } from '../api/client.ts'
import { refresh } from '../api/hooks.ts'
import { whyDisabled } from '../api/session.ts'
import { visible } from '../format.ts'
import { closeDialog, Dialog, openDialog, toast } from './dialog.tsx'
import { Field } from './form.tsx'
import { Icon, type IconName } from './icon.tsx'
import { Notice } from './layout.tsx'
import { reportChange } from './outcomes.ts'
import { Failure, sentence } from './resource.tsx'
import { Command, Message } from './text.tsx'

const PREVIEW_DELAY_MS = 250
const PREVIEW_RETRY_MS = 2000
/** Repeating a denied request would fill the audit log. Any other error may depend on state. */
const FINAL_STATUSES = [401, 403]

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
  /** Returns a link to the result of the applied change. */
  readonly hrefOf?: (result: ResponseOf<N>) => string | undefined
  /** Not called if the user has closed the dialog meanwhile. */
  readonly onDone?: (result: ResponseOf<N>) => void
  readonly children?: ComponentChildren
}

/** A long change is applied in steps, each of which returns the plan of the `rest`. */
type Result = Change & { readonly plan?: unknown; readonly rest?: unknown }

interface Outcome {
  /** The request that led to this outcome, as JSON. */
  readonly key: string
  readonly result?: Result | undefined
  readonly error?: RequestError | undefined
  readonly stage: 'previewed' | 'applying' | 'submitted'
}

function useChange<N extends ChangeRoute>(props: ChangeDialogProps<N>) {
  const { route, request } = props
  const key = JSON.stringify([route, request])
  const [outcome, setOutcome] = useState<Outcome | undefined>(undefined)
  const isOpen = useRef(true)
  const send = (fields: object, signal?: AbortSignal): Promise<Pick<Outcome, 'result' | 'error'>> =>
    call(route, { ...(request as object), ...fields } as RequestOf<N>, signal).then(
      (result) => ({ result: result as Result }),
      (error: unknown) => ({ error: requestErrorOf(error) }),
    )
  useLayoutEffect(
    () => () => {
      isOpen.current = false
    },
    [],
  )
  /** Returns a function that cancels the preview. */
  const previewAfter = (delayMs: number) => {
    const unwanted = new AbortController()
    const timer = setTimeout(async () => {
      const next = await send({ dryRun: true }, unwanted.signal)
      if (!unwanted.signal.aborted) setOutcome({ key, ...next, stage: 'previewed' })
    }, delayMs)
    return () => {
      unwanted.abort()
      clearTimeout(timer)
    }
  }
  useEffect(() => {
    if (request === undefined) return setOutcome(undefined)
    return previewAfter(outcome === undefined ? 0 : PREVIEW_DELAY_MS)
  }, [key])
  // A preview that cannot be applied is repeated, because its obstacle may go away.
  useEffect(() => {
    if (outcome?.key !== key || outcome.stage !== 'previewed') return undefined
    const { result, error } = outcome
    const isBlocked = result
      ? props.problemOf?.(result as ResponseOf<N>)
      : !FINAL_STATUSES.includes(error!.status)
    return isBlocked ? previewAfter(PREVIEW_RETRY_MS) : undefined
  }, [key, outcome])
  const apply = async (previewed: Result) => {
    let last = previewed
    const step = (plan: unknown) => {
      setOutcome({ key, result: last, stage: 'applying' })
      return send({ plan })
    }
    let { result, error } = await step(previewed.plan)
    while (result?.rest !== undefined && isOpen.current) {
      last = result
      ;({ result, error } = await step(result.rest))
    }
    refresh()
    const problem = error?.message ?? props.problemOf?.(result as ResponseOf<N>)
    if (!isOpen.current) return reportLate(props.title, result, problem, error)
    if (error?.code === PLAN_OUTDATED) {
      const again = await send({ dryRun: true })
      return setOutcome({ key, error, ...again, stage: 'previewed' })
    }
    // After an error, the same step can be tried again.
    const retry = { ...last, plan: last.rest ?? last.plan }
    if (error) return setOutcome({ key, result: retry, error, stage: 'previewed' })
    if (problem) return setOutcome({ key, result, stage: 'submitted' })
    closeDialog()
    reportChange(result!, props.hrefOf?.(result as ResponseOf<N>))
    props.onDone?.(result as ResponseOf<N>)
  }
  return { outcome, isReady: outcome?.key === key && outcome.stage === 'previewed', apply }
}

const MAY_BE_APPLIED = 'The change may have been applied. Check before you try again.'

/** Reports a response that has arrived after its dialog was closed. */
function reportLate(title: string, result?: Result, problem?: string | null, error?: RequestError) {
  if (error?.code === NO_RESPONSE) toast(`${title}: ${MAY_BE_APPLIED}`, { tone: 'warn' })
  else if (problem) toast(`Failed: ${title}. ${sentence(problem)}`, { tone: 'bad' })
  else if (result!.rest !== undefined) toast(`Stopped: ${result!.summary}`, { tone: 'warn' })
  else reportChange(result!)
}

/** A request that has been sent cannot be cancelled, but a change in steps can be stopped. */
function closingLabel(outcome: Outcome | undefined): string {
  if (outcome === undefined || outcome.stage === 'previewed') return 'Cancel'
  return outcome.stage === 'applying' && outcome.result?.rest ? 'Stop' : 'Close'
}

export function ChangeDialog<N extends ChangeRoute>(props: ChangeDialogProps<N>) {
  const { confirmName, details } = props
  const { outcome, isReady, apply } = useChange(props)
  const typed = useSignal('')
  const { result, error, stage } = outcome ?? {}
  const isApplying = stage === 'applying'
  const problem = result && props.problemOf?.(result as ResponseOf<N>)
  // A name with invisible characters cannot be typed, so they are left out.
  const expected = confirmName?.replace(/[\p{Cc}\p{Cf}]/gu, '')
  const isConfirmed = expected === undefined || [expected, confirmName].includes(typed.value)
  const canApply = isReady && isConfirmed && !problem && result !== undefined
  const submit = (event: Event) => {
    event.preventDefault()
    if (canApply) void apply(result)
  }
  return (
    <Dialog title={props.title}>
      <form class="dialog-body" onSubmit={submit}>
        <fieldset disabled={isApplying}>
          {props.children}
          {error && <Failure error={error} />}
          {result && error?.code === NO_RESPONSE && <p>{MAY_BE_APPLIED}</p>}
          {result && (
            <div class="stack" aria-live="polite">
              <Notice tone={problem ? 'bad' : props.isDestructive ? 'warn' : 'info'}>
                <Message value={problem || result.summary} />
              </Notice>
              {details?.(result as ResponseOf<N>)}
              {result.command !== '' && <Command text={result.command} />}
            </div>
          )}
          {expected !== undefined && (
            <Field label={`Type ${visible(expected)} to confirm`} value={typed} />
          )}
        </fieldset>
        {isApplying && (
          <p role="status">
            The request has been sent, and cannot be cancelled. Its outcome is reported even if you
            close this dialog.
          </p>
        )}
        <footer>
          <button type="button" onClick={closeDialog}>
            {closingLabel(outcome)}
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
