/** Explains lookups that found no row because the table was loaded after their records' times. */
import { textOf } from '../../../base/byte-text.ts'
import type { Log } from '../../client/observe/log.ts'
import type { LoadedStore } from '../graph/graph.ts'
import type { Store } from '../stores/store.ts'
import { JUMP_MS } from '../time/partition-clock.ts'
import type { EventMs, ProgressMs, WallMs } from '../time/stamp.ts'
import { durationText } from './warnings.ts'

/** The gaps between sampled misses grow by this factor, so a billion give about 200 samples. */
const SPACING = 1.1

export class MissedRows {
  readonly #samples = new Map<Store, Map<string, { timestampMs: EventMs; atMs: WallMs }>>()
  #missCount = 0
  #sampledAt = 0

  add(table: Store, key: unknown, timestampMs: EventMs, atMs: WallMs): void {
    if (atMs - timestampMs <= JUMP_MS || ++this.#missCount < this.#sampledAt * SPACING) return
    this.#sampledAt = this.#missCount
    const sample = this.#samples.get(table) ?? new Map()
    this.#samples.set(table, sample.set(textOf(table.key.encode(key)), { timestampMs, atMs }))
  }

  /** Looks for the missing rows after a commit, until the clock has passed their lookups. */
  check(stores: ReadonlyMap<string, LoadedStore>, clockMs: ProgressMs, warnOnce: Log): void {
    for (const [{ name }, sample] of this.#samples) {
      for (const [key, { timestampMs, atMs }] of sample) {
        const rowMs = stores.get(name)?.committed.get(key)?.timestampMs
        if (rowMs !== undefined || clockMs > atMs) sample.delete(key)
        if (rowMs === undefined || rowMs > atMs || rowMs - timestampMs <= JUMP_MS) continue
        warnOnce(
          `a lookup in ${name} found no row, because it sees the table as of its record's time, ` +
            `and the row is ${durationText(rowMs - timestampMs)} newer; if the rows come from a ` +
            't.table and apply to earlier records too, give it the option { time: () => 0 }',
          { event: 'streams.lookup_before_row', store: name, timestampMs, rowMs },
        )
      }
    }
  }
}
