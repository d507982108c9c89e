/**
 * A keyed workload on three nodes with three replicas and acks=all: records of 1,000 bytes, each to
 * the next partition. Every 5 ms, each leader gets one request with its records, as from a producer
 * with linger.ms=5. The requests are prebuilt and not idempotent. Latency runs from sending
 * a request to its response, and excludes the linger time.
 */
import { connect, type Socket } from 'node:net'
import { keyedProduceFrame, produceError, recordBatch } from '../../chaos-tests/cluster/frames.ts'
import { sleep } from '../../chaos-tests/cluster/processes.ts'
import { ServerGroup } from '../../chaos-tests/cluster/server-group.ts'
import { quantile } from '../clients/paced-sender.ts'
import type { Benchmark, BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSecondsOf } from '../harness/measure.ts'
import { makeReplicatedTopic } from './failover.ts'

const TOPIC = 'keyed'
const NODES = 3
const PERIOD_MS = 5
/** Each run starts new servers, and a JVM needs time to compile the hot paths. */
const WARM_SECONDS = 20
const RECORDS_PER_SECOND = 3000
/**
 * The default `max.in.flight.requests.per.connection` of Kafka's producers. A load without a rate
 * limit keeps this many requests in flight.
 */
const IN_FLIGHT_MAX = 5

interface Workload {
  readonly partitions: number
  readonly isPaced: boolean
  /** Topic settings that only Odradek gets. */
  readonly configs?: Readonly<Record<string, string>>
}

/** One connection, which sends its frames round-robin and records the latency of each. */
class LeaderConnection {
  latencies: number[] = []
  failure: Error | undefined
  readonly #socket: Socket
  readonly #frames: readonly Buffer[]
  readonly #sentAtMs: number[] = []
  #next = 0

  constructor(port: number, frames: readonly Buffer[], isPaced: boolean) {
    this.#frames = frames
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true })
    this.#socket.on('error', (error) => {
      this.failure ??= error
    })
    let bytes: Buffer = Buffer.alloc(0)
    this.#socket.on('data', (chunk: Buffer) => {
      bytes = bytes.length === 0 ? chunk : Buffer.concat([bytes, chunk])
      while (bytes.length >= 4 && bytes.length >= 4 + bytes.readInt32BE(0)) {
        this.latencies.push(performance.now() - this.#sentAtMs.shift()!)
        const { error } = produceError(bytes, 4)
        if (error !== 0) this.failure ??= new Error(`Produce failed with error code ${error}`)
        bytes = bytes.subarray(4 + bytes.readInt32BE(0))
        if (!isPaced) this.send()
      }
    })
    if (!isPaced) for (let i = 0; i < IN_FLIGHT_MAX; i++) this.send()
  }

  send(): void {
    this.#sentAtMs.push(performance.now())
    this.#socket.write(this.#frames[this.#next++ % this.#frames.length]!)
  }

  close(): void {
    this.#socket.destroy()
  }
}

/** Returns frames that together cover the partitions of one leader equally often. */
function framesOf(leaderIndex: number, partitions: number, perRequest: number): Buffer[] {
  const batch = recordBatch({ values: [Buffer.alloc(1000, 'x')], keys: [Buffer.from('key')] })
  const led = Array.from({ length: partitions }, (_, i) => i).filter(
    (i) => i % NODES === leaderIndex,
  )
  return led.map((_, frame) => {
    const at = (i: number) => led[(frame * perRequest + i) % led.length]!
    return keyedProduceFrame(
      TOPIC,
      Array.from({ length: perRequest }, (_, i) => at(i)),
      batch,
    )
  })
}

async function measure(workload: Workload, context: BenchmarkContext): Promise<Results> {
  const { partitions, isPaced } = workload
  const { target, seconds } = context
  const configs = target.options.peer === 'kafka' ? {} : (workload.configs ?? {})
  const perRequest = Math.floor(
    (isPaced ? (RECORDS_PER_SECOND * PERIOD_MS) / 1000 : partitions) / NODES,
  )
  const group = await ServerGroup.start({ ...target.options, count: NODES })
  const connections: LeaderConnection[] = []
  let timer: NodeJS.Timeout | undefined
  try {
    await makeReplicatedTopic(group, TOPIC, { partitions, configs, isSpread: true })
    for (const [index, { ports }] of group.nodes.entries()) {
      const frames = framesOf(index, partitions, perRequest)
      connections.push(new LeaderConnection(ports.kafka, frames, isPaced))
    }
    let dueMs = performance.now()
    const tick = () => {
      for (; dueMs <= performance.now(); dueMs += PERIOD_MS) {
        for (const connection of connections) connection.send()
      }
    }
    if (isPaced) timer = setInterval(tick, PERIOD_MS)
    await sleep(WARM_SECONDS * 1000)
    for (const connection of connections) connection.latencies = []
    const pids = group.nodes.map(({ pid }) => pid)
    const cpuBefore = cpuSecondsOf(pids)
    await sleep(seconds * 1000)
    for (const { failure } of connections) if (failure !== undefined) throw failure
    const latencies = connections.flatMap((connection) => connection.latencies)
    return {
      'records/s': (latencies.length * perRequest) / seconds,
      'p50 ms': quantile(latencies, 0.5),
      'p99 ms': quantile(latencies, 0.99),
      cores: (cpuSecondsOf(pids) - cpuBefore) / seconds,
    }
  } finally {
    clearInterval(timer)
    for (const connection of connections) connection.close()
    await group.remove()
  }
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  'keyed-100': { partitions: 100, isPaced: true },
  'keyed-1000': { partitions: 1000, isPaced: true },
  'keyed-unsynced-1000': { partitions: 1000, isPaced: true, configs: { flush: 'none' } },
  'keyed-max-100': { partitions: 100, isPaced: false },
}

export const KEYED_BENCHMARKS: readonly Benchmark[] = Object.entries(WORKLOADS).map(
  ([name, workload]) => ({
    name,
    startsOwnServers: true,
    runs: 3,
    inShort: false,
    run: (context) => measure(workload, context),
  }),
)
