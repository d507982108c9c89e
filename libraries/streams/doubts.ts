/** The reasons for which an application stops, and the consent with which some can be overruled. */

import { conflict } from '../client/admin/stream-apps.ts'
import type { Definition } from './graph/definition.ts'
import { StateError } from './state-error.ts'
import type { Store } from './stores/store.ts'

export interface Reason {
  /** States the problem and the way to the right results, as sentences without a last full stop. */
  readonly text: string
  /** Set if that way is to process the input again, which the text then leaves to `StateError`. */
  readonly needsInput?: boolean
  /** Set if `StartOptions.accept` can overrule the reason, as `NAME` or `NAME: KIND`. */
  readonly doubt?: readonly [name: string, kind: string]
  /** Set if the reason ends when the processes of the last version stop. */
  readonly isHandover?: true
}

export const operatorOf = ({ handler, name }: Store): string => handler ?? name

export function acceptOption(entries: Iterable<string>): string {
  const list = Array.from(new Set(entries), (one) => `'${one}'`).join(', ')
  return `pass { accept: [${list}] } to start()`
}

/** A plain name covers any kind of doubt, until a start has used it for some. */
function isSpent({ consent }: Definition, name: string): boolean {
  return consent?.spent.some((entry) => entry.startsWith(`${name}: `)) === true
}

/** Returns the reasons that the program has not accepted. */
export function unaccepted(app: Definition, reasons: readonly Reason[]): Reason[] {
  const { accepted = [], consent } = app
  return reasons.filter(({ doubt }) => {
    if (doubt === undefined) return true
    const [name, entry] = [doubt[0], doubt.join(': ')]
    if (accepted.includes(entry)) return false
    return !accepted.includes(name) || (isSpent(app, name) && !consent!.spent.includes(entry))
  })
}

/** Returns what the next start has to know as `consent.spent`. */
export function spentBy({ accepted = [], consent }: Definition): string[] {
  const all = new Set([...(consent?.spent ?? []), ...(consent?.used ?? [])])
  return [...all].filter((entry) => accepted.includes(entry.split(': ')[0]!))
}

/** Throws one UserError with all the reasons that the program has not accepted. */
export function stopFor(app: Definition, reasons: readonly Reason[]): void {
  const open = unaccepted(app, reasons)
  for (const { doubt } of reasons) if (doubt) app.consent?.used.add(doubt.join(': '))
  if (open.length > 0) throw errorOf(app, open)
}

export function errorOf(app: Definition, open: readonly Reason[]): Error {
  const entries = open.flatMap(({ doubt }) => {
    return doubt === undefined ? [] : isSpent(app, doubt[0]) ? doubt.join(': ') : doubt[0]
  })
  const textsOf = (isLast: boolean) => [
    ...new Set(open.flatMap(({ text, isHandover = false }) => (isHandover === isLast ? text : []))),
  ]
  const accept = acceptOption([...(app.accepted ?? []), ...entries])
  const steps = entries.length > 0 ? [`To continue with the state as it is, ${accept}`] : []
  steps.push(...textsOf(true))
  return open.some(({ needsInput }) => needsInput)
    ? new StateError(textsOf(false).join('. '), steps)
    : conflict([...textsOf(false), ...steps].join('. '))
}
