/**
 * A client that changes the configs of a topic in use: it raises `min.insync.replicas` and changes
 * storage, throttling and retention settings. No change weakens a durability guarantee.
 */

import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { check } from '../../../libraries/client/errors.ts'
import type { ClientContext } from './client-context.ts'

export interface TunerSpec {
  readonly kind: 'tuner'
  readonly topic: string
  readonly replicas: number
  /** Also changes retention. Only for runs without clock faults, which distort record ages. */
  readonly hasRetention?: boolean
  /** Values for `segment.ms`. Long runs use larger ones to avoid thousands of segments. */
  readonly segmentMs?: readonly number[]
  readonly pauseMs: number
  readonly timeoutMs: number
}

const TOPIC = 2
/**
 * The BROKER resource type. With an empty resource name, it selects the default for all brokers.
 */
const BROKER = 4
const SET = 0
const DELETE = 1
const AGAIN_MS = 3000
export const SEGMENT_MS = [300, 5000]
/** The shortest retention that this client sets. */
export const RETENTION_MS = 2000

interface Change {
  readonly name: string
  readonly configOperation: number
  readonly value: string | null
}

export async function runTuner(context: ClientContext, spec: TunerSpec): Promise<void> {
  const { random } = context
  const cluster = context.connect(spec.timeoutMs)
  const choices: Readonly<Record<string, readonly string[]>> = {
    'min.insync.replicas': [`${spec.replicas}`],
    'segment.ms': (spec.segmentMs ?? SEGMENT_MS).map(String),
    'compression.type': ['producer', 'gzip', 'lz4'],
    'index.interval.bytes': ['128', '4096'],
    'leader.replication.throttled.replicas': ['*'],
    ...(spec.hasRetention === true ? { 'retention.ms': [`${RETENTION_MS}`, '6000'] } : {}),
  }
  const names = Object.keys(choices)
  // Retention is chosen more often, because it takes a while to have an effect.
  const drawn = spec.hasRetention === true ? [...names, 'retention.ms', 'retention.ms'] : names
  // Set a replication throttle rate, which applies whenever the topic's replicas are throttled.
  const rate = {
    name: 'leader.replication.throttled.rate',
    value: random.pick(['20000', '1000000']),
  }
  await alter(cluster, context, { type: BROKER, name: '' }, [{ ...rate, configOperation: SET }])
  const topic = { type: TOPIC, name: spec.topic }
  while (!context.isOver && !context.isHealed) {
    const name = random.pick(drawn)
    const change = random.chance(0.5)
      ? { name, configOperation: SET, value: random.pick(choices[name]!) }
      : { name, configOperation: DELETE, value: null }
    await alter(cluster, context, topic, [change])
    await context.rest(spec.pauseMs)
  }
  // Restore the original configs for the final checks.
  const back = names.map((name) => ({ name, configOperation: DELETE, value: null }))
  // Restore the configs twice, in case an earlier change timed out and is applied late.
  for (let times = 0; times < 2 && !context.isOver;) {
    if (await alter(cluster, context, topic, back)) times++
    await context.pause(AGAIN_MS)
  }
  await cluster.close()
}

/** Returns false if the change failed or its outcome is unknown. */
async function alter(
  cluster: Cluster,
  { recorder }: ClientContext,
  { type: resourceType, name: resourceName }: { readonly type: number; readonly name: string },
  configs: readonly Change[],
): Promise<boolean> {
  const target = `${resourceName} ${configs.map(({ name, value }) => `${name}=${value}`).join(' ')}`
  recorder.add({ op: 'fault', name: 'tune', target, atMs: recorder.nowMs, forMs: 0 })
  try {
    const resources = [{ resourceType, resourceName, configs }]
    const request = { resources, validateOnly: false }
    const response = await cluster.request(undefined, incrementalAlterConfigs, request)
    check(response.responses[0]?.errorCode ?? -1, resourceName)
    return true
  } catch {
    return false
  }
}
