/** Adds an `each` handler to a topology, with its sources and stores. */
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames } from '../../../base/option-names.ts'
import type { ConsumedRecord } from '../../client/fetched-batches.ts'
import { durationMs } from '../../client/options/duration.ts'
import { type Codec, string } from '../../client/topics/codec.ts'
import { expectCodec, expectTopic, type Topic } from '../../client/topics/topic.ts'
import { type Edge, type Node, storeNode } from '../graph/graph.ts'
import type { StoredValue } from '../state/committed-store.ts'
import { type EachSpec, each, type Undecoded } from './calls/each.ts'
import type { EachOptions, Topics } from './calls/each-types.ts'
import { policyOf } from './calls/options.ts'
import type { Wiring } from './joins/join-wiring.ts'
import { EACH_OPTIONS, TIME_OPTIONS } from './option-names.ts'
import { sourceOf, type TimeOptions } from './source-options.ts'

type AnyTopic = Topic<unknown, unknown>
type Options = EachOptions<unknown, unknown, unknown> & TimeOptions

interface Inputs {
  readonly edges: readonly Edge[]
  readonly key: Codec<unknown> | undefined
  readonly isUndecoded: boolean
  /** Names the input that has no key codec, if there is one. */
  readonly keyless: string
}

/** Adds a handler that reads one topic, or several that are given by name. */
export function eachOfTopics(
  wiring: Wiring,
  name: string,
  from: AnyTopic | Topics,
  options: Options,
  run: EachSpec['run'],
): object {
  checkOptionNames(name, options, { ...EACH_OPTIONS, ...TIME_OPTIONS })
  const isOne = typeof from.name === 'string'
  const topics = isOne ? [[undefined, from as AnyTopic] as const] : Object.entries(from as Topics)
  if (topics.length === 0) throw new UserError(`${name} must read at least one topic`)
  const edges = topics.map(([label, topic]): Edge => {
    expectTopic(label === undefined ? name : `input ${label} of ${name}`, topic)
    const source = { ...sourceOf(topic, false, options), handler: name }
    const { time } = source
    const node: Node = {
      kind: 'stream',
      name: topic.name,
      inputs: [],
      source: {
        ...source,
        ...(options.maxAhead === undefined && { maxAheadMs: undefined }),
        ...(time !== undefined &&
          label !== undefined && {
            time: (value, key, record) => time({ from: label, value }, key, record),
          }),
      },
      open(_, out) {
        const forward = out('results')!
        return (key, record, timestampMs) => {
          const undecoded: Undecoded = { record: record as ConsumedRecord, topic, from: label }
          forward(key, undecoded, timestampMs)
        }
      },
    }
    return { node: wiring.add(node), port: 'results' }
  })
  const [, keyed] = topics.find(([, topic]) => topic.key === undefined) ?? topics[0]!
  const inputs = { edges, key: keyed.key, isUndecoded: true, keyless: keyed.name }
  return addEach(wiring, name, inputs, options, run)
}

export function addEach(
  wiring: Wiring,
  name: string,
  { edges, key, isUndecoded, keyless }: Inputs,
  options: EachOptions<unknown, unknown, unknown>,
  run: EachSpec['run'],
): object {
  const { state: codec, ttl, onTimer, emits } = options
  const policy = policyOf(name, options)
  if (codec !== undefined) expectCodec(`the option state of ${name}`, codec)
  if (emits !== undefined) expectCodec(`the option emits of ${name}`, emits)
  if (key === undefined && (codec !== undefined || onTimer !== undefined)) {
    throw new UserError(
      `${name} has per-key ${codec === undefined ? 'timers' : 'state'}, but ${keyless} has no ` +
        'key codec; declare the topic with one, as in { key: string, ... }',
    )
  }
  if (ttl !== undefined && codec === undefined) {
    throw new UserError(`${name} has a ttl but no state; add an option such as { state: json() }`)
  }
  const ttlMs = ttl === undefined ? undefined : durationMs(ttl)
  if (codec === undefined) wiring.claim(name)
  const state = codec && {
    ...wiring.store(name, key!, codec),
    form: 'the state of a handler',
    handler: name,
    ...(ttlMs !== undefined && { dueMsOf: (kept: StoredValue) => kept.timestampMs + ttlMs }),
  }
  const timers =
    onTimer &&
    wiring.add(
      storeNode('timers', {
        ...wiring.store(`${name}-timers`, key!, string),
        handler: name,
        dueMsOf: (kept) => Number(kept.value),
      }),
    )
  const hasStream = emits !== undefined
  const spec = { policy, key, state, timers, ttlMs, hasStream, isUndecoded, onTimer, run }
  const sendsTo = [...new Set(options.sendsTo?.map((topic) => topic.name))]
  const node = wiring.add(Object.assign(each(edges, spec), { sendsTo }))
  const stream = wiring.streamFrom({ node, port: 'results', key, value: emits })
  return Object.assign(stream, { state: state && wiring.stateOf(node) })
}
