/**
 * A join of two tables on a foreign key (KIP-213). A left row subscribes to the partition of its
 * foreign key, which responds with the right row now and whenever that changes. Responses from
 * different partitions can overtake each other, so each carries the hash of the left value that it
 * belongs to, and is ignored if the left row has changed since.
 */

import { bytesOf } from '../../../../base/byte-text.ts'
import { type Codec, encodeText } from '../../../client/topics/codec.ts'
import { withoutDigits } from '../../../client/topics/decimals.ts'
import type { Edge, Node } from '../../graph/graph.ts'
import { roundedBytesOf } from '../../migrations/rounded-rows.ts'
import { indexPrefix } from '../../state/layout.ts'
import { murmur3Text } from '../../stores/murmur3.ts'
import type { Store } from '../../stores/store.ts'
import { IndexedStore } from '../indexed-store.ts'
import { type RowChange, tableNode } from '../tables/table.ts'
import { changesOf } from '../tables/table-groups.ts'
import {
  type Response,
  SUBSCRIBE,
  type Subscription,
  UNSUBSCRIBE,
  UNSUBSCRIBE_AND_RESPOND,
} from './foreign-key-messages.ts'

export interface ForeignKeyJoin {
  readonly left: Node
  readonly right: Node
  /** Whether a left row without a right row has a result. */
  readonly isLeft: boolean
  readonly keyOf: (value: unknown, key: unknown) => unknown
  readonly join: (value: unknown, row: unknown, key: unknown) => unknown
}

/** The output with the responses for left rows that have no foreign key to subscribe to. */
export const NO_FOREIGN_KEY = 'no foreign key'

function hashOf({ store }: Node, value: unknown): string {
  return value === undefined ? '' : murmur3Text(withoutDigits(store!.value, value))
}

function isHashOf(hash: string, left: Node, value: unknown): boolean {
  if (hash === hashOf(left, value)) return true
  const rounded = roundedBytesOf(left.store!.value, value)
  return rounded !== undefined && hash === murmur3Text(rounded)
}

/** Creates the node that turns changes of left rows into subscriptions, keyed by foreign key. */
export function subscribe({ left, right, isLeft, keyOf }: ForeignKeyJoin): Node {
  const foreignKeyOf = (value: unknown, key: unknown) => {
    return value === undefined ? undefined : (keyOf(value, key) ?? undefined)
  }
  const textOf = (key: unknown) => (key === undefined ? key : encodeText(right.store!.key, key))
  return {
    kind: 'subscribe',
    inputs: [changesOf(left)],
    open({ partition }, out) {
      const forward = out('results')!
      const respond = out(NO_FOREIGN_KEY)!
      return (key, change, timestampMs) => {
        const { before, after } = change as RowChange
        const from = foreignKeyOf(before, key)
        const to = foreignKeyOf(after, key)
        const hash = hashOf(left, after)
        const row = { hash, keyText: encodeText(left.store!.key, key), partition }
        if (from !== undefined && textOf(from) !== textOf(to)) {
          const instruction = to === undefined && !isLeft ? UNSUBSCRIBE_AND_RESPOND : UNSUBSCRIBE
          forward(from, { ...row, instruction } satisfies Subscription, timestampMs)
        }
        if (to !== undefined) {
          forward(to, { ...row, instruction: SUBSCRIBE } satisfies Subscription, timestampMs)
        } else if (isLeft || from === undefined) {
          respond(key, { hash, value: undefined } satisfies Response, timestampMs)
        }
      }
    },
  }
}

/** The subscriptions of one partition of the right table, keyed `length foreign primary`. */
class Subscriptions extends IndexedStore {
  apply(foreignKey: unknown, subscription: Subscription, timestampMs: number): void {
    const storeKey = indexPrefix(this.cells.textOf(foreignKey)) + subscription.keyText
    const isKept = subscription.instruction >= SUBSCRIBE
    if (isKept) this.index.add(storeKey)
    else this.index.delete(storeKey)
    const cell = this.cells.at(storeKey, foreignKey, true)
    this.cells.set(cell, isKept ? subscription : undefined, timestampMs)
  }

  *of(foreignKey: unknown): Generator<Subscription> {
    const foreignText = this.cells.textOf(foreignKey)
    const prefix = indexPrefix(foreignText)
    // U+0100 sorts after every byte.
    for (const storeKey of this.index.keys.between(prefix, `${prefix}\u0100`)) {
      yield this.cells.peek(storeKey, foreignText)!.value as Subscription
    }
  }
}

/** Creates the node beside the right table that stores subscriptions and writes the responses. */
export function respond(
  right: Node,
  subscriptions: Edge,
  store: Store,
  to: { readonly name: string; readonly value: Codec<Response> },
): Node {
  return {
    kind: 'subscriptions',
    name: store.name,
    inputs: [subscriptions, changesOf(right)],
    store,
    reads: [right],
    sink: { topic: to.name, isOwn: true },
    open(task) {
      const stored = new Subscriptions(store, task.load(store), task.undo)
      task.keep(stored)
      const send = (one: Subscription, row: unknown, timestampMs: number) => {
        const value = to.value.encode({ hash: one.hash, value: row })
        task.send(to.name, {
          key: bytesOf(one.keyText),
          value,
          partition: one.partition,
          timestampMs,
        })
      }
      return (foreignKey, given, timestampMs) => {
        const message = given as Subscription | RowChange
        if ('after' in message) {
          for (const one of stored.of(foreignKey)) send(one, message.after, timestampMs)
          return
        }
        stored.apply(foreignKey, message, timestampMs)
        if (message.instruction === UNSUBSCRIBE) return
        const row = task.rowOf(right, foreignKey)
        const hasTime = row.value !== undefined && !task.isOutlier(row.timestampMs)
        const atMs = hasTime ? Math.max(timestampMs, row.timestampMs) : timestampMs
        send(message, message.instruction === UNSUBSCRIBE_AND_RESPOND ? undefined : row.value, atMs)
      }
    },
  }
}

/** Creates the node beside the left table that turns responses into the rows of the result. */
export function resolve(spec: ForeignKeyJoin, responses: readonly Edge[], store: Store): Node {
  const { left, isLeft, join } = spec
  const kind = isLeft ? 'leftJoinBy' : 'joinBy'
  const node = tableNode(kind, responses, store, (rows, task) => (key, response, timestampMs) => {
    const { hash, value: row } = response as Response
    const value = task.rowOf(left, key).value
    if (!isHashOf(hash, left, value)) return
    const hasResult = value !== undefined && (row !== undefined || isLeft)
    rows.setResult(key, hasResult ? join(value, row, key) : undefined, timestampMs)
  })
  return { ...node, reads: [left] }
}
