/**
 * Breaks down the latency of one record with acks=all. The client sends one request at a time to
 * the leader of three nodes, and each node timestamps the record's network and disk I/O (see
 * harness/trace.ts). Each result is a median, in microseconds since the request was sent.
 */
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import {
  CORRELATION_POSITION,
  produceError,
  produceFrame,
  recordBatch,
  sampleValues,
} from '../../rig/frames.ts'
import { sleep } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { nowUs, TIMELINE_TOPIC, type TraceEvent, type TraceKind } from '../harness/trace.ts'
import { makeReplicatedTopic } from './failover.ts'

const WARM_COUNT = 1000
const COUNT = 400
/**
 * The pause between requests. After a write, the leader waits briefly and then sends followers the
 * new high watermark. The pause is longer than that wait, so that the update does not interfere
 * with the next request.
 */
const PAUSE_MS = 12

/** One request, as the client saw it. */
interface Span {
  readonly sentUs: number
  readonly respondedUs: number
}

export async function timelineBenchmark({ target }: BenchmarkContext): Promise<Results> {
  const fileOf = (directory: string) => join(directory, 'timeline.json')
  const group = await ServerGroup.start({
    ...target.options,
    count: 3,
    runtimeArguments: ['--import', fileURLToPath(new URL('../harness/trace.js', import.meta.url))],
    environmentOf: (directory) => ({ TIMELINE_FILE: fileOf(directory) }),
  })
  try {
    await makeReplicatedTopic(group, TIMELINE_TOPIC, { partitions: 1, configs: {} })
    const spans = await produce(group.nodes[0]!.ports.kafka)
    await group.stop()
    const events = group.nodes.map(({ directory }) => {
      return JSON.parse(readFileSync(fileOf(directory), 'utf8')) as TraceEvent[]
    })
    return mediansOf(spans.map((span) => stepsOf(span, events)))
  } finally {
    await group.remove()
  }
}

async function produce(port: number): Promise<Span[]> {
  const batch = recordBatch({ values: sampleValues(1, 100) })
  const frame = produceFrame(TIMELINE_TOPIC, 0, batch, -1)
  const socket = connect({ port, host: '127.0.0.1', noDelay: true })
  const spans: Span[] = []
  try {
    for (let i = 0; i < WARM_COUNT + COUNT; i++) {
      frame.writeInt32BE(i, CORRELATION_POSITION)
      const sentUs = nowUs()
      await exchange(socket, frame)
      const span = { sentUs, respondedUs: nowUs() }
      if (i < WARM_COUNT) continue
      spans.push(span)
      await sleep(PAUSE_MS)
    }
  } finally {
    socket.destroy()
  }
  return spans
}

/** Sends one request. Assumes that the small response arrives in a single chunk. */
function exchange(socket: Socket, frame: Buffer): Promise<void> {
  return new Promise((resolve, reject) => {
    socket.once('error', reject)
    socket.once('data', (chunk: Buffer) => {
      socket.off('error', reject)
      const { error } = produceError(chunk, 4)
      if (error === 0) resolve()
      else reject(new Error(`Produce failed with error code ${error}`))
    })
    socket.write(frame)
  })
}

/** Returns the time of each step since the send. For followers, the slower one is reported. */
function stepsOf(span: Span, [leader, ...followers]: readonly TraceEvent[][]): Results {
  const first = (events: readonly TraceEvent[], kind: TraceKind) => timesOf(events, kind, span)[0]
  const last = (events: readonly TraceEvent[], kind: TraceKind) =>
    timesOf(events, kind, span).at(-1)
  const later = (kind: TraceKind) =>
    Math.max(...followers.map((events) => first(events, kind) ?? Number.NaN))
  return {
    'leader: arrived': first(leader!, 'arrived') ?? Number.NaN,
    'leader: written': first(leader!, 'written') ?? Number.NaN,
    'leader: sync begun': first(leader!, 'sync begun') ?? Number.NaN,
    'leader: sent to both': last(leader!, 'records sent') ?? Number.NaN,
    'leader: synced': first(leader!, 'synced') ?? Number.NaN,
    'followers: come': later('records come'),
    'followers: written': later('written'),
    'followers: sync begun': later('sync begun'),
    'followers: synced': later('synced'),
    'followers: position sent': later('position sent'),
    'leader: both positions': last(leader!, 'position come') ?? Number.NaN,
    'leader: answered': last(leader!, 'answered') ?? Number.NaN,
    'client: has it': span.respondedUs - span.sentUs,
  }
}

function timesOf(events: readonly TraceEvent[], kind: TraceKind, span: Span): number[] {
  return events
    .filter((one) => one.kind === kind && one.atUs >= span.sentUs && one.atUs <= span.respondedUs)
    .map(({ atUs }) => atUs - span.sentUs)
}

function mediansOf(all: readonly Results[]): Results {
  const names = Object.keys(all[0]!)
  return Object.fromEntries(
    names.map((name) => {
      const seen = all.map((one) => one[name]!).filter((us) => !Number.isNaN(us))
      if (seen.length < all.length / 2) throw new Error(`"${name}" was seen ${seen.length} times`)
      return [name, seen.sort((a, b) => a - b)[seen.length >> 1]!]
    }),
  )
}
