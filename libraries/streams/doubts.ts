/** Rejects state that may not fit a release, unless the program has declared that it does. */

import { conflict } from '../client/admin/stream-apps.ts'
import type { Definition } from './graph/definition.ts'
import { StateError } from './state-error.ts'
import type { Store } from './stores/store.ts'

export interface Doubt {
  /** The name by which `StartOptions.accept` refers to the operator. */
  readonly name: string
  /** States the problem and the way to the right results, as a sentence without a full stop. */
  readonly text: string
  /** Set if that way is to process the input again, which the text then leaves to `StateError`. */
  readonly needsInput?: boolean
}

export const operatorOf = ({ handler, name }: Store): string => handler ?? name

/** Throws UserError for the doubts that the program has not accepted. */
export function rejectDoubts({ accepted = [] }: Definition, doubts: readonly Doubt[]): void {
  const open = doubts.filter(({ name }) => !accepted.includes(name))
  if (open.length === 0) return
  const texts = [...new Set(open.map(({ text }) => text))].join('. ')
  const names = [...new Set([...accepted, ...open.map(({ name }) => name)])]
  const list = names.map((name) => `'${name}'`).join(', ')
  const accept = `To continue with the state as it is, pass { accept: [${list}] } to start()`
  throw open.some(({ needsInput }) => needsInput)
    ? new StateError(texts, [accept])
    : conflict(`${texts}. ${accept}`)
}
