/** The definition of an operator's state store. */
import { type Codec, json, keyCodecOf } from '../../client/topics/codec.ts'
import type { StoredValue } from '../state/committed-store.ts'
import type { StoreKind } from '../state/layout.ts'
import type { Calendar } from '../time/calendar.ts'

export interface Store {
  readonly kind: StoreKind
  readonly name: string
  readonly key: Codec<unknown>
  readonly value: Codec<unknown>
  /** The size of a fixed-size window, or 0 for other kinds of store. */
  readonly sizeMs: number
  /** The interval between the starts of hopping windows. */
  readonly advanceMs?: number
  /** Set for calendar windows, whose `sizeMs` is an upper bound. */
  readonly calendar?: Calendar
  /** A window closes when stream time is more than this past the time in its store key. */
  readonly lagMs: number
  /** The part of `lagMs` that allows for disorder. */
  readonly graceMs?: number
  /** How far before the open windows a record can still read a closed one. */
  readonly reachMs: number
  /** How long windows are retained. Undefined means forever. */
  readonly retentionMs: number | undefined
  /** False if a query for expired windows fails, because the program has not chosen that time. */
  readonly hasRetention?: boolean
  /** Describes the entries for comparing releases, if `kind` does not. */
  readonly form?: string
  /** Anything else that the meaning of the entries depends on, for comparing releases. */
  readonly detail?: string
  /** The name of the changelog topic. */
  readonly changelog: string
  /** Whether an entry's key is the one that has determined its partition. */
  readonly isPlaced: boolean
  /** Set if an entry's key only begins with that key, after its length. */
  readonly hasKeyPrefix?: boolean
  /** Whether the changelog is an input topic, which this application reads but does not write. */
  readonly isCopy: boolean
  /** Whether every instance has all partitions. */
  readonly isGlobal?: boolean
  /** For a handler's state and timers, the name of the handler. */
  readonly handler?: string
  /** For a handler's timers or expiring state, returns when an entry is due. */
  readonly dueMsOf?: (kept: StoredValue) => number
  /** For a copy, whether a record of its topic became a row instead of being dead-lettered. */
  readonly accepts?: (key: Buffer, value: Buffer | null) => boolean
}

/** The codec of keys that have a window. They stay in the partition of their inner key. */
interface WindowedKeys extends Codec<unknown> {
  readonly inner: Codec<unknown>
}

export function windowedKeys(inner: Codec<unknown>): WindowedKeys {
  return { ...keyCodecOf(json<unknown>()), inner }
}

/** Returns the bytes that determine the partition of a key. */
export function placingBytes(codec: Codec<unknown> | WindowedKeys, key: unknown): Uint8Array {
  if (!('inner' in codec)) return codec.encode(key)
  return placingBytes(codec.inner, (key as { readonly key: unknown }).key)
}
