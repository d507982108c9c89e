/** Stateless operators. */
import type { Codec } from '../codec.ts'
import type { Topic } from '../topic.ts'
import type { Edge, Forward, Node, Source } from './graph.ts'

const discard: Forward = () => {}

export function source(from: Source): Node {
  const node: Node = {
    kind: from.isOwn ? 'repartition' : 'stream',
    name: from.topic.name,
    inputs: [],
    source: from,
    open(task, out) {
      const forward = out('results') ?? discard
      return (key, value, timestampMs) => {
        // Tombstones in a repartition topic are kept, since they may delete a key downstream.
        if (value === null && !from.isOwn) task.drop(node, 'null_value')
        else forward(key, value, timestampMs)
      }
    },
  }
  return node
}

export function filter(input: Edge, keep: (value: unknown, key: unknown) => boolean): Node {
  return plain('filter', input, (forward) => (key, value, timestampMs) => {
    if (keep(value, key)) forward(key, value, timestampMs)
  })
}

export function map(input: Edge, change: (value: unknown, key: unknown) => unknown): Node {
  return plain('map', input, (forward) => (key, value, timestampMs) => {
    forward(key, change(value, key), timestampMs)
  })
}

export function flatMap(
  input: Edge,
  change: (value: unknown, key: unknown) => Iterable<unknown>,
): Node {
  return plain('flatMap', input, (forward) => (key, value, timestampMs) => {
    for (const one of change(value, key)) forward(key, one, timestampMs)
  })
}

/** Routes each record to the first named branch whose predicate matches, or else to `rest`. */
export function split(
  input: Edge,
  branches: readonly (readonly [name: string, test: (value: unknown, key: unknown) => boolean])[],
): Node {
  return {
    kind: 'split',
    inputs: [input],
    open(_, out) {
      const tests = branches.map(([name, test]) => ({ test, forward: out(name) ?? discard }))
      const rest = out('rest') ?? discard
      return (key, value, timestampMs) => {
        const branch = tests.find(({ test }) => test(value, key))
        ;(branch?.forward ?? rest)(key, value, timestampMs)
      }
    },
  }
}

export function merge(inputs: readonly Edge[]): Node {
  return { ...plain('merge', inputs[0]!, (forward) => forward), inputs }
}

function plain(kind: string, input: Edge, make: (forward: Forward) => Forward): Node {
  return { kind, inputs: [input], open: (_, out) => make(out('results') ?? discard) }
}

/** Creates a node that writes to a topic. `keyOf`, if given, replaces the record key. */
export function sink(
  input: Edge,
  to: Topic<unknown, unknown>,
  isOwn: boolean,
  keyOf?: (value: unknown, key: unknown) => unknown,
): Node {
  const { name: topic, key: keyCodec, value: valueCodec } = to
  return {
    kind: isOwn ? 'keyBy' : 'to',
    name: topic,
    inputs: [input],
    sink: { topic, isOwn },
    open: (task) => (key, value, timestampMs) => {
      const newKey = keyOf === undefined ? key : keyOf(value, key)
      task.send(topic, {
        key: encoded(keyCodec, newKey),
        value: encoded(valueCodec, value),
        timestampMs,
      })
    },
  }
}

function encoded(codec: Codec<unknown> | undefined, value: unknown): Uint8Array | null {
  return codec === undefined || value === null ? null : codec.encode(value)
}
