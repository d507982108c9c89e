/** Stateless operators. */

import { UserError } from '../../../base/errors.ts'
import { type Codec, encodeText, keptValueOf } from '../../client/topics/codec.ts'
import { inheritDigits } from '../../client/topics/decimals.ts'
import type { Topic } from '../../client/topics/topic.ts'
import type { Edge, Forward, Node, RecordInfo, Source, TaskContext } from '../graph/graph.ts'
import { synchronous } from '../record-error.ts'
import type { Probe } from '../stores/row-sample.ts'

const discard: Forward = () => {}

export function source(from: Source): Node {
  return {
    kind: from.isOwn ? 'repartition' : 'stream',
    name: from.topic.name,
    inputs: [],
    source: from,
    open(task, out) {
      const forward = out('results') ?? discard
      return (key, value, timestampMs) => {
        // Tombstones in a repartition topic are kept, since they may delete a key downstream.
        if (value === null && !from.isOwn) task.drop('null_value')
        else forward(key, value, timestampMs)
      }
    },
  }
}

/** A function that a program has passed to an operator. */
export type RecordFunction<R> = (value: unknown, key: unknown, record: RecordInfo) => R

/** Returns the same text for values that are equal as JSON, in any order of properties. */
export function textOfIdentity(identity: unknown, name: string, isRounded = false): string {
  const json = JSON.stringify(synchronous(identity, name) ?? null, (_, one) => {
    if (one instanceof Map || one instanceof Set) {
      throw new UserError(`${name} compares values as JSON, which a Map or a Set does not have`)
    }
    if (typeof one === 'bigint') return isRounded ? Number(one) : `${one}n`
    // JSON would write NaN and both infinities as null.
    if (typeof one === 'number' && !Number.isFinite(one)) return `\0${one}`
    if (typeof one !== 'object' || one === null || Array.isArray(one)) return one
    return Object.fromEntries(Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1)))
  })
  return Buffer.from(json).toString('latin1')
}

/** Describes a function of a table's rows, whose results have a codec. */
export function probeOf(
  { name, isKey }: Omit<Probe, 'resultOf'>,
  compute: (value: unknown, key: unknown) => unknown,
  codec: Codec<unknown>,
): Probe {
  // A key must keep its bytes, but a value can be read with another schema or order of properties.
  const isStructured = !isKey && (codec.framing !== undefined || codec.name.endsWith('json'))
  const resultOf: Probe['resultOf'] = (value, key) => {
    const result = synchronous(compute(value, key), name) ?? undefined
    if (result === undefined) return undefined
    // A JSON value can have been sampled with a number in place of a bigint.
    const isRounded = codec.framing === undefined
    return isStructured ? textOfIdentity(result, name, isRounded) : encodeText(codec, result)
  }
  return { name, isKey, resultOf }
}

function infoOf(task: TaskContext, timestampMs: number): RecordInfo {
  return { timestampMs, headers: task.headers() }
}

export function filter(input: Edge, keep: RecordFunction<boolean>): Node {
  return plain('filter', input, (forward, task) => (key, value, timestampMs) => {
    const isKept = synchronous(keep(value, key, infoOf(task, timestampMs)), 'filter')
    if (isKept) forward(key, value, timestampMs)
  })
}

export function map(input: Edge, change: RecordFunction<unknown>): Node {
  return plain('map', input, (forward, task) => (key, value, timestampMs) => {
    const result = synchronous(change(value, key, infoOf(task, timestampMs)), 'map')
    forward(key, inheritDigits(result, value), timestampMs)
  })
}

export function flatMap(input: Edge, change: RecordFunction<Iterable<unknown>>): Node {
  return plain('flatMap', input, (forward, task) => (key, value, timestampMs) => {
    for (const one of synchronous(change(value, key, infoOf(task, timestampMs)), 'flatMap')) {
      forward(key, inheritDigits(synchronous(one, 'flatMap'), value), timestampMs)
    }
  })
}

/** Routes each record to the first named branch whose predicate matches, or else to `rest`. */
export function split(
  input: Edge,
  branches: readonly (readonly [name: string, test: RecordFunction<boolean>])[],
): Node {
  return {
    kind: 'split',
    inputs: [input],
    open(task, out) {
      const tests = branches.map(([name, test]) => ({ test, forward: out(name) ?? discard }))
      const rest = out('rest') ?? discard
      return (key, value, timestampMs) => {
        const info = infoOf(task, timestampMs)
        const branch = tests.find(({ test }) => synchronous(test(value, key, info), 'split'))
        ;(branch?.forward ?? rest)(key, value, timestampMs)
      }
    },
  }
}

export function merge(inputs: readonly Edge[]): Node {
  return { ...plain('merge', inputs[0]!, (forward) => forward), inputs }
}

export function plain(
  kind: string,
  input: Edge,
  make: (forward: Forward, task: TaskContext) => Forward,
): Node {
  return { kind, inputs: [input], open: (task, out) => make(out('results') ?? discard, task) }
}

/** Creates a node that writes to a topic. `keyOf`, if given, replaces the record key. */
export function sink(
  input: Edge,
  to: Topic<unknown, unknown>,
  isOwn: boolean,
  keyOf?: RecordFunction<unknown>,
): Node {
  const { name: topic, key: keyCodec, value: valueCodec } = to
  // A value that comes straight from a topic is repartitioned without encoding it again.
  const { source: from, store } = input.node
  const fromCodec = from && keptValueOf(from.topic)
  const isVerbatim = isOwn && !store && fromCodec === valueCodec && !valueCodec.framing
  const kind = isOwn ? 'keyBy' : 'to'
  return {
    kind,
    name: topic,
    inputs: [input],
    sink: { topic, isOwn, hasNewKeys: keyOf !== undefined },
    open: (task) => (key, value, timestampMs) => {
      const headers = task.headers()
      const newKey =
        keyOf === undefined ? key : synchronous(keyOf(value, key, { timestampMs, headers }), kind)
      if (isOwn && (newKey === null || newKey === undefined)) return task.drop('null_key')
      task.send(topic, {
        key: encoded(keyCodec, newKey),
        value: (isVerbatim ? task.valueBytes() : undefined) ?? encoded(valueCodec, value),
        timestampMs,
        headers,
      })
    },
  }
}

function encoded(codec: Codec<unknown> | undefined, value: unknown): Uint8Array | null {
  return codec === undefined || value === null ? null : codec.encode(value)
}
