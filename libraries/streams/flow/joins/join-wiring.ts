/** Adds the operators that consist of several nodes to a topology: joins and grouped tables. */

import { UserError } from '../../../../base/errors.ts'
import { checkOptionNames } from '../../../../base/option-names.ts'
import { type Codec, keyCodecOf, storedJson } from '../../../client/topics/codec.ts'
import { inheritDigits } from '../../../client/topics/decimals.ts'
import type { Topic } from '../../../client/topics/topic.ts'
import type { Edge, Node } from '../../graph/graph.ts'
import { synchronous } from '../../record-error.ts'
import type { Probe } from '../../stores/row-sample.ts'
import type { Store } from '../../stores/store.ts'
import type { Fold } from '../../stores/store-cache.ts'
import { map, probeOf, source, textOfIdentity } from '../operators.ts'
import { sourceOf } from '../source-options.ts'
import { aggregate, COUNT } from '../tables/table.ts'
import {
  changeCodec,
  changesOf,
  foldOfChanges,
  type GroupFold,
  regroup,
  skipFailedRows,
} from '../tables/table-groups.ts'
import { type JoinWindow, joinBoundsOf } from '../windows/windows.ts'
import {
  type ForeignKeyJoin,
  NO_FOREIGN_KEY,
  resolve,
  respond,
  subscribe,
} from './foreign-key-join.ts'
import { responseCodec, subscriptionCodec } from './foreign-key-messages.ts'
import {
  bufferSpanOf,
  type JoinKind,
  type Pair,
  type Side,
  streamJoin,
  unmatchedPort,
  WITH_OUTER,
} from './stream-join.ts'

type AnyCodec = Codec<unknown>
type KeyOf = (value: unknown, key: unknown) => unknown
type Combine = (a: unknown, b: unknown, key: unknown) => unknown

/** The parts of the topology builder that these operators use. */
export interface Wiring {
  readonly app: string
  add(node: Node): Node
  /** Wraps an aggregation function, so that a result that cannot be stored fails its record. */
  guarded(name: string, fold: Fold, codec: AnyCodec): Fold
  /** Reserves an operator's name. */
  claim(name: string): void
  /** Defines the store of a table, and reserves its name. */
  store(name: string, key: AnyCodec, value: AnyCodec): Store
  /** Writes an output to an internal topic, and returns the node that reads that topic. */
  repartition(from: Edge, topic: Topic<unknown, unknown>): Node
  /** Whether the records that reach a node have a dead-letter topic. */
  hasDeadLetter(node: Node): boolean
  streamFrom(output: Edge): object
  tableOf(node: Node): object
  /** Returns the object through which a handler's state is queried. */
  stateOf(node: Node): object
  /** Looks up a stream or table that the program has passed. */
  edgeOf(made: object): Edge
}

const LATEST: Fold = { init: () => undefined, add: (_, value) => value }

const resultsOf = (node: Node): Edge => ({ node, port: 'results' })

/** Returns a function that passes a value through, or throws if the store cannot hold it. */
export function checkOf(wiring: Wiring, { name, value: codec }: Store): KeyOf {
  const { add } = wiring.guarded(name, LATEST, codec)
  return (value, key) => add(undefined, synchronous(value, name), key)
}

/** Returns the join methods of a stream. */
export function streamJoins(wiring: Wiring, left: Edge) {
  const method = (kind: JoinKind) => {
    return (
      name: string,
      other: object,
      window: JoinWindow,
      combine: Combine,
      codecs: Partial<Record<Side, AnyCodec>> = {},
    ) => {
      const right = wiring.edgeOf(other)
      const { key } = left
      if (key === undefined || right.key === undefined) {
        throw new UserError(`${name} joins by key, but one of its input topics has no key codec`)
      }
      wiring.claim(name)
      checkOptionNames(`the codecs argument of ${name}`, codecs, { left: true, right: true })
      const bounds = joinBoundsOf(window)
      const bufferOf = (side: Side, { value = storedJson }: Edge): Store => {
        const store = wiring.store(`${name}-${side}`, key, codecs[side] ?? value)
        return { ...store, ...bufferSpanOf(bounds, side) }
      }
      const stores = { left: bufferOf('left', left), right: bufferOf('right', right) }
      const inputs = { left, right }
      const checks = { left: checkOf(wiring, stores.left), right: checkOf(wiring, stores.right) }
      const [leftBuffer, node] = streamJoin({ kind, name, bounds, inputs, stores, checks })
      wiring.add(leftBuffer)
      wiring.add(node)
      const combined = (port: string) => {
        const made = map({ node, port }, (pair, k) =>
          inheritDigits(combine((pair as Pair)[0], (pair as Pair)[1], k), ...(pair as Pair)),
        )
        return wiring.streamFrom({ ...resultsOf(wiring.add(made)), key })
      }
      const joined = combined(kind === 'join' ? 'results' : WITH_OUTER)
      return Object.assign(joined, {
        matched: () => (kind === 'join' ? joined : combined('results')),
        unmatched: (side: Side) => {
          if (side !== 'left' && side !== 'right') {
            throw new UserError(`unmatched() of ${name} takes 'left' or 'right', not ${side}`)
          }
          return wiring.streamFrom({
            node,
            port: unmatchedPort(side),
            key,
            value: stores[side].value,
          })
        },
      })
    }
  }
  return { join: method('join'), leftJoin: method('leftJoin'), outerJoin: method('outerJoin') }
}

/** Returns the methods of a table that group it or join it with another. */
export function tableOperators(wiring: Wiring, table: Node) {
  const joinBy = (isLeft: boolean) => {
    return (name: string, other: object, keyOf: KeyOf, join: Combine, codec = storedJson) => {
      const right = wiring.edgeOf(other).node
      return foreignKeyJoin(wiring, name, { left: table, right, isLeft, keyOf, join }, codec)
    }
  }
  const groupBy = (name: string, keyOf: KeyOf, keys: AnyCodec) => {
    const key = keyCodecOf(keys)
    const { value } = table.store!
    wiring.claim(name)
    const topic = { name: `${wiring.app}-${name}-repartition`, key, value: changeCodec(value) }
    const follows = { name, topic: topic.name }
    const hasDeadLetter = wiring.hasDeadLetter(table)
    const probes = [probeOf({ name, isKey: true }, keyOf, key)]
    const groups = regroup(changesOf(table), keyOf, key, hasDeadLetter)
    const changes = wiring.add({ ...groups, follows, probes })
    let from = resultsOf(wiring.repartition(resultsOf(changes), topic))
    if (hasDeadLetter) {
      const store = { ...wiring.store(`${name}-skipped`, key, storedJson), isPlaced: false }
      const remedy =
        'Keep deadLetter on its table, or give the groupBy and its aggregations new names'
      const holdsWork = { remedy, follower: name }
      from = resultsOf(wiring.add(Object.assign(skipFailedRows(from, store, value), { holdsWork })))
    }
    const sum = (storeName: string, fold: GroupFold, codec = storedJson) => {
      const own = wiring.store(storeName, key, codec)
      const store = {
        ...own,
        detail: `of ${fold === COUNT ? 'counts' : 'aggregates'} of grouped rows`,
      }
      const guarded = wiring.guarded(storeName, foldOfChanges(fold), codec)
      return wiring.tableOf(wiring.add(aggregate(from, store, guarded, true)))
    }
    /** Samples a function of a row and its group. */
    const probe = (name: string, operator: string, sums: object, compute: KeyOf) => {
      const ofRow: KeyOf = (row, rowKey) => {
        const group = keyOf(row, rowKey) ?? undefined
        return group === undefined ? undefined : compute(row, group)
      }
      const stored = wiring.edgeOf(sums).node.store!.value
      probes.push({
        ...probeOf({ name, isKey: false }, ofRow, stored),
        ...(name !== operator && { operator }),
      })
    }
    return {
      aggregate: (storeName: string, fold: GroupFold, codec = storedJson) => {
        const sums = sum(storeName, fold, codec)
        const alone: KeyOf = (row, group) => fold.add(fold.init(), row, group)
        probe(storeName, storeName, sums, alone)
        probe(`${storeName} subtract`, storeName, sums, (row, group) => {
          return fold.subtract(fold.add(alone(row, group), row, group), row, group)
        })
        return sums
      },
      count: (storeName: string) => sum(storeName, COUNT),
      reduce: (storeName: string, add: Combine, subtract: Combine) => {
        const addOrFirst: Combine = (a, b, k) => (a === undefined ? b : add(a, b, k))
        const sums = sum(storeName, { init: () => undefined, add: addOrFirst, subtract }, value)
        probes.push(reduceProbe(storeName, keyOf, add, subtract, value))
        return sums
      },
    }
  }
  return { groupBy, joinBy: joinBy(false), leftJoinBy: joinBy(true) }
}

/**
 * Samples what the functions of a `reduce` change in a row. The fields that they copy are left out,
 * so that the schema of the rows can gain one.
 */
function reduceProbe(
  operator: string,
  keyOf: KeyOf,
  add: Combine,
  subtract: Combine,
  codec: AnyCodec,
): Probe {
  const name = `${operator} reduce`
  const textOf = (value: unknown) => textOfIdentity(value, operator)
  const changesIn = (result: unknown, row: unknown) => {
    if (typeof result !== 'object' || result === null) return textOf(result)
    const changed = Object.entries(result).filter(([field, value]) => {
      return textOf(value) !== textOf((row as Record<string, unknown>)[field])
    })
    return textOf(Object.fromEntries(changed))
  }
  const resultOf: Probe['resultOf'] = (row, rowKey) => {
    const group = keyOf(row, rowKey) ?? undefined
    if (group === undefined) return undefined
    // The functions may change their first argument.
    const twice = add(codec.decode(Buffer.from(codec.encode(row))), row, group)
    return changesIn(twice, row) + changesIn(subtract(twice, row, group), row)
  }
  return { name, operator, isKey: false, resultOf }
}

function foreignKeyJoin(wiring: Wiring, name: string, spec: ForeignKeyJoin, codec: AnyCodec) {
  const left = spec.left.store!
  const right = spec.right.store!
  const store = wiring.store(name, left.key, codec)
  const prefix = `${wiring.app}-${name}-subscription`
  const subscriber = wiring.add({
    ...subscribe(spec),
    follows: { name, topic: `${prefix}-registration-topic` },
    probes: [probeOf({ name, isKey: true }, spec.keyOf, right.key)],
  })
  const subscriptions = wiring.repartition(resultsOf(subscriber), {
    name: `${prefix}-registration-topic`,
    key: right.key,
    value: subscriptionCodec,
  })
  const topic = {
    name: `${prefix}-response-topic`,
    key: left.key,
    value: responseCodec(right.value),
  }
  const stored = wiring.store(`${name}-subscription-store`, right.key, subscriptionCodec)
  const layout = { kind: 'subscriptions', hasKeyPrefix: true } as const
  wiring.add(respond(spec.right, resultsOf(subscriptions), { ...stored, ...layout }, topic))
  // The responses go to the partitions that already have the left rows.
  const feedback = wiring.add(source({ ...sourceOf(topic, true, {}), isAddressed: true }))
  const responses = [resultsOf(feedback), { node: subscriber, port: NO_FOREIGN_KEY }]
  const check = checkOf(wiring, store)
  const join: Combine = (value, row, key) =>
    check(inheritDigits(spec.join(value, row, key), value, row), key)
  const result = resolve({ ...spec, join }, responses, {
    ...store,
    isPlaced: left.isPlaced,
    detail: `of ${spec.isLeft ? 'leftJoinBy' : 'joinBy'}`,
  })
  return wiring.tableOf(wiring.add(result))
}
