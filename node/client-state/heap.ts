/** Converts between the heap of a node and the state that fits in it. */
import { bytesText } from '../../base/units.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { BUDGET_SETTING } from '../../kafka/state-budget.ts'

const MIB = 1024 * 1024
/** The heap of a node without any topics, once it has been scraped. */
const IDLE_BYTES = 28 * MIB
/** Requests and the garbage collector need the rest. */
const STATE_SHARE = 0.75
const ADVICE_STEP_MIB = 64

/** The default of `client.state.max.bytes`. */
export function budgetOf(heapBytes = Number.POSITIVE_INFINITY): number {
  return Math.floor(Math.max(heapBytes - IDLE_BYTES, heapBytes / 4) * STATE_SHARE)
}

/** The effective value of `client.state.max.bytes`. */
export function limitOf(settings: Settings, heapBytes: number | undefined): number {
  const configured = settings.number(BUDGET_SETTING)
  return configured < 0 ? budgetOf(heapBytes) : configured
}

/** Names a heap in which state of this size takes two thirds of the budget. */
export function heapAdvice(stateBytes: number): string {
  const neededMib = ((1.5 * stateBytes) / STATE_SHARE + IDLE_BYTES) / MIB
  const heapMib = Math.ceil(neededMib / ADVICE_STEP_MIB) * ADVICE_STEP_MIB
  return (
    `Start the node with NODE_OPTIONS=--max-old-space-size=${heapMib} or more, ` +
    'and with twice as much memory.'
  )
}

export function shortageMessage(stateBytes: number, heapBytes: number): string {
  return (
    `The stored partitions, groups and transactional IDs need at least ${bytesText(stateBytes)}, ` +
    `but a heap of ${Math.round(heapBytes / MIB)} MiB leaves ` +
    `${bytesText(budgetOf(heapBytes))} for them. ` +
    heapAdvice(stateBytes)
  )
}
