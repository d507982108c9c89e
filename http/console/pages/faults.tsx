/** The buttons that kill, pause or isolate a node of `odradek dev`. */
import { useState } from 'preact/hooks'
import type { FaultAction, Faults } from '../../api/diagnosis.ts'
import { call, requestErrorOf } from '../api/client.ts'
import { refresh, useResource } from '../api/hooks.ts'
import { session, whyDisabled } from '../api/session.ts'
import { count, plural, UNKNOWN } from '../format.ts'
import { Dialog, openDialog, toast } from '../ui/dialog.tsx'
import { Notice } from '../ui/layout.tsx'
import { Badge, Text } from '../ui/text.tsx'

const FAULTS: readonly FaultAction[] = ['kill', 'pause', 'isolate']

const capitalized = (word: string) => `${word[0]!.toUpperCase()}${word.slice(1)}`

/** Returns undefined outside `odradek dev`, and for a user who may not inject faults. */
export function useFaults(): Faults | undefined {
  const isEnabled = whyDisabled('faults') === undefined && whyDisabled('changes') === undefined
  return useResource('faults', isEnabled ? {} : undefined).data
}

export function FaultButtons({ faults, node }: { faults: Faults | undefined; node: number }) {
  const [isBusy, setBusy] = useState(false)
  const entry = faults?.nodes.find(({ id }) => id === node)
  if (entry === undefined || entry.actions.length === 0) return null
  const inject = async (action: FaultAction) => {
    if (node === session.value?.nodeId && (action === 'kill' || action === 'pause')) {
      return openDialog(
        <Dialog title={`Node ${node} serves this page`}>
          <div class="dialog-body">
            <p>To {action} it and keep watching, use the console of another node.</p>
            <OtherConsoles faults={faults} />
          </div>
        </Dialog>,
      )
    }
    setBusy(true)
    try {
      const { summary } = await call('injectFault', { node, action })
      toast(summary)
    } catch (error) {
      toast(requestErrorOf(error).message, { tone: 'bad' })
    }
    setBusy(false)
    refresh()
  }
  const button = (action: FaultAction) => (
    <button
      key={action}
      type="button"
      class={action === 'kill' ? 'small danger' : 'small'}
      aria-label={`${capitalized(action)} node ${node}`}
      disabled={isBusy || !entry.actions.includes(action)}
      // The page may have moved under the second click of a double click.
      onClick={({ detail }) => detail <= 1 && inject(action)}
    >
      {capitalized(action)}
    </button>
  )
  // The faults keep their places, so that none appears where the button that undid one was.
  return (
    <div class="faults">
      <div class="row">{FAULTS.map(button)}</div>
      <div class="row">
        {entry.state !== 'running' && <Badge tone="warn">{capitalized(entry.state)}</Badge>}
        {entry.actions.filter((action) => !FAULTS.includes(action)).map(button)}
      </div>
    </div>
  )
}

/** The records that the probe of `odradek dev` has written and read back during the faults. */
export function LostRecords({ faults }: { faults: Faults | undefined }) {
  if (!faults?.nodes.some(({ actions }) => actions.length > 0)) return null
  const { probe } = faults
  if (probe === null) {
    return (
      <p class="probe muted">
        A fault starts a probe that counts lost records in a temporary topic.
      </p>
    )
  }
  const { topic, isRunning, acknowledged, readBack, lost, failed, problem } = probe
  return (
    <div class="probe" data-row>
      <div class="row">
        <strong>Lost records</strong>
        <Badge tone={lost ? 'bad' : lost === null || problem !== null ? 'plain' : 'good'}>
          {lost === null ? UNKNOWN : count(lost)}
        </Badge>
        <small>{isRunning ? `Probing ${topic}` : 'The probe has finished'}</small>
      </div>
      <small>
        {count(acknowledged)} acknowledged with acks=all · {count(readBack)} read back
        {failed > 0 && ` · ${plural(failed, 'write')} failed`}
      </small>
      {problem !== null && (
        <small>
          {isRunning && 'Retrying: '}
          <Text value={problem} />
        </small>
      )}
    </div>
  )
}

export function OtherConsoles({ faults }: { faults: Faults | undefined }) {
  const others = (faults?.nodes ?? []).filter(({ id, state, consoleUrl }) => {
    return id !== session.value?.nodeId && state === 'running' && /^https?:/.test(consoleUrl ?? '')
  })
  if (others.length === 0) return null
  return (
    <Notice tone="info" title="Continue on another node">
      <div class="row">
        {others.map(({ id, consoleUrl }) => (
          <a key={id} class="button small" href={new URL(location.hash, consoleUrl!).href}>
            Open node {id}
          </a>
        ))}
      </div>
    </Notice>
  )
}
