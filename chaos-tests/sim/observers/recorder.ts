/** Gathers the history of a run. Entries are added when they begin and completed in place. */
import { CorruptionError } from '../../../base/errors.ts'
import type { Admin, Bookmark, Commit, Entry, Put, Send, Trim } from '../../checkers/history.ts'

type Operation = Send | Put | Commit | Admin | Trim | Bookmark

export class Recorder {
  readonly entries: Entry[] = []
  /** Told of each acknowledgement in the moment in which it arrives. */
  onAcknowledged: (write: Send | Put) => void = () => {}
  readonly #nowMs: () => number

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  get nowMs(): number {
    return this.#nowMs()
  }

  add(entry: Entry): void {
    this.entries.push(entry)
  }

  /** An operation that begins now, with an outcome that is not known yet. */
  begin<E extends Operation>(entry: E): E {
    this.entries.push(entry)
    return entry
  }

  /** `offset`: of the first value; -1 where nobody tells. */
  sent(write: Send | Put, offset: number): void {
    write.endMs = this.nowMs
    write.outcome = 'ok'
    if (offset >= 0) write.offset = offset
    this.onAcknowledged(write)
  }

  /** An error of a reader is its own affair, unless it was sent damaged bytes. */
  unread(client: string, error: unknown): void {
    if (!(error instanceof CorruptionError)) return
    this.add({ op: 'damaged', client, error: error.message, atMs: this.nowMs })
  }

  failed(entry: Operation, error: unknown): void {
    entry.endMs = this.nowMs
    entry.error = error instanceof Error ? error.message : String(error)
  }
}
