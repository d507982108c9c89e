/**
 * Somebody who changes settings of a topic that others write and read. None of them takes a promise
 * back: more replicas have to have a record, or it is stored in another way, or goes when it is old.
 */
import { incrementalAlterConfigs } from '../../../kafka/api/44-incremental-alter-configs.ts'
import { type Cluster, check } from '../../../kafka/client/cluster.ts'
import type { ClientContext } from './client-context.ts'

export interface TunerSpec {
  readonly kind: 'tuner'
  readonly topic: string
  readonly replicas: number
  /** Records go by retention as well. Only where clocks agree: their age is a matter of clocks. */
  readonly hasRetention?: boolean
  /** Longer where a run lasts for hours, or there are thousands of segments. */
  readonly segmentMs?: readonly number[]
  readonly pauseMs: number
  readonly timeoutMs: number
}

const TOPIC = 2
/** With no name: the default of all brokers. */
const BROKER = 4
const SET = 0
const DELETE = 1
const AGAIN_MS = 3000
export const SEGMENT_MS = [300, 5000]
/** The shortest that a topic ever has here. */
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
  // It takes a while until something is old.
  const drawn = spec.hasRetention === true ? [...names, 'retention.ms', 'retention.ms'] : names
  // Of use where replicas of the topic are throttled.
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
  // The end has to be calm, with the settings of the beginning.
  const back = names.map((name) => ({ name, configOperation: DELETE, value: null }))
  // The second time for a change that was given up, and came late.
  for (let times = 0; times < 2 && !context.isOver; ) {
    if (await alter(cluster, context, topic, back)) times++
    await context.pause(AGAIN_MS)
  }
  await cluster.close()
}

/** False when it is not known whether that was done. */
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
    const answer = await cluster.request(undefined, incrementalAlterConfigs, request)
    check(answer.responses[0]?.errorCode ?? -1, resourceName)
    return true
  } catch {
    return false
  }
}
