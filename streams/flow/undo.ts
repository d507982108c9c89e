/** What the record at hand has changed, so that nothing is left of one that fails half way. */

export interface Undoable {
  undo(): void
}

export class UndoLog {
  /** Of the record at hand: what was kept under it need not be kept again. */
  serial = 0
  readonly #changed: Undoable[] = []
  /** So many of them count: the array is used again for each record. */
  #count = 0

  begin(): void {
    this.serial++
    this.#count = 0
  }

  /** Each thing once a record, before its first change. */
  add(changed: Undoable): void {
    this.#changed[this.#count++] = changed
  }

  undo(): void {
    while (this.#count > 0) this.#changed[--this.#count]!.undo()
  }
}

/**
 * How far an operator is in time: the highest timestamp that it has seen. It may also be behind the
 * last record of its input, since others may read the same.
 */
export class OperatorTime implements Undoable {
  readonly #log: UndoLog
  #nowMs: number
  #beforeMs = 0
  #serial = -1

  constructor(log: UndoLog, nowMs: number) {
    this.#log = log
    this.#nowMs = nowMs
  }

  /** -1: nothing was seen yet. */
  get nowMs(): number {
    return this.#nowMs
  }

  advance(toMs: number): void {
    if (toMs <= this.#nowMs) return
    if (this.#serial !== this.#log.serial) {
      this.#serial = this.#log.serial
      this.#beforeMs = this.#nowMs
      this.#log.add(this)
    }
    this.#nowMs = toMs
  }

  undo(): void {
    this.#nowMs = this.#beforeMs
  }
}
