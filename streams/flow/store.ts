/** The definition of an operator's state store. */
import type { Codec } from '../codec.ts'

export type StoreKind = 'table' | 'window' | 'session'

export interface Store {
  readonly kind: StoreKind
  readonly name: string
  readonly key: Codec<unknown>
  readonly value: Codec<unknown>
  /** The size of a fixed-size window, or 0 for other kinds of store. */
  readonly sizeMs: number
  /** How far behind the newest window another window may still be open, or 0 for tables. */
  readonly openMs: number
  /** The largest distance between two sessions that one record can merge, or 0 for other stores. */
  readonly reachMs: number
  /** How long windows are retained. Undefined means forever. */
  readonly retentionMs: number | undefined
  /** The name of the changelog topic. */
  readonly changelog: string
  /** Whether an entry's partition can be computed from its key. False if the keys are windows. */
  readonly isPlaced: boolean
  /** Whether the changelog is an input topic, which this application reads but does not write. */
  readonly isCopy: boolean
}
