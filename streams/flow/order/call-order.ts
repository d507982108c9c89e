/**
 * Keeps a table and the records that look it up in order, although calls delay some of them. A
 * record waits while an earlier one of its key, from the other side, has such a call in progress.
 */
import { textOf } from '../../../base/byte-text.ts'
import type { Input } from '../input.ts'
import type { CallsBeforeLookups } from '../plan.ts'

/** The key of a record, and its input if that feeds a table. All other inputs are one side. */
export interface Turn {
  readonly key: string
  readonly side: Input | undefined
}

export class CallOrder {
  readonly #plan: CallsBeforeLookups
  /** The calls in progress for each key. */
  readonly #calls = new Map<string, { readonly side: Turn['side']; count: number }>()

  constructor(plan: CallsBeforeLookups) {
    this.#plan = plan
  }

  /** Returns the turn of an input's current record, or of a step without a record. */
  turnOf(input: Input | undefined): Turn {
    const bytes = this.#plan.isByKey ? input?.keyBytes : undefined
    const side = input !== undefined && this.#plan.tableTopics.has(input.topic) ? input : undefined
    return { key: bytes == null ? '' : textOf(bytes), side }
  }

  mustWait(input: Input): boolean {
    if (this.#calls.size === 0) return false
    const { key, side } = this.turnOf(input)
    const calls = this.#calls.get(key)
    return calls !== undefined && calls.side !== side
  }

  begin({ key, side }: Turn): void {
    const calls = this.#calls.get(key)
    if (calls === undefined) this.#calls.set(key, { side, count: 1 })
    else calls.count++
  }

  /** Returns true if this was the key's last call. */
  end({ key }: Turn): boolean {
    return --this.#calls.get(key)!.count === 0 && this.#calls.delete(key)
  }
}
