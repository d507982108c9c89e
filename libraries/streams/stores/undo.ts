/** An undo log that rolls back the current record's changes if it fails partway. */

export interface Undoable {
  undo(): void
}

export class UndoLog {
  /** Identifies the current record, so that each object is saved only once per record. */
  serial = 0
  readonly #changed: Undoable[] = []
  /** The number of valid entries in `#changed`, which is reused for every record. */
  #count = 0

  begin(): void {
    this.serial++
    this.#count = 0
  }

  /** Registers an object. Call this once per record, before the object's first change. */
  add(changed: Undoable): void {
    this.#changed[this.#count++] = changed
  }

  undo(): void {
    while (this.#count > 0) this.#changed[--this.#count]!.undo()
  }
}

/**
 * An operator's stream time: the highest timestamp that it has seen. This may lag behind the last
 * record of the input partition, which other operators may also read.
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

  /** The stream time, or -1 before the first record. */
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
