/**
 * A keyed workload on three nodes with three replicas and acks=all: records of 1,000 bytes, each to
 * the next partition. Every 5 ms, each leader gets one request with its records, as from a producer
 * with linger.ms=5, and records accumulate while five requests are in flight. The producer is not
 * idempotent. Latency runs from the end of a record's linger time to its acknowledgement.
 */
import { connect, type Socket } from 'node:net'
import { keyedProduceFrame, produceError, recordBatch } from '../../chaos-tests/cluster/frames.ts'
import { sleep } from '../../chaos-tests/cluster/processes.ts'
import { ServerGroup } from '../../chaos-tests/cluster/server-group.ts'
import { quantile } from '../clients/paced-sender.ts'
import {
  alternating,
  type Benchmark,
  type BenchmarkContext,
  FRESH_WARM_SECONDS,
  type Prepared,
  type Results,
} from '../harness/benchmark.ts'
import { cpuSecondsOf } from '../harness/measure.ts'
import { makeReplicatedTopic } from './failover.ts'

const TOPIC = 'keyed'
const NODES = 3
const PERIOD_MS = 5
/** Segments roll and are deleted, so that the page cache does not grow at the maximum rate. */
const RETENTION = { 'segment.bytes': '4194304', 'retention.bytes': '4194304' }
/** Per leader, which makes 3,000 records per second in total. */
const RECORDS_PER_TICK = 5
const BATCH = recordBatch({ values: [Buffer.alloc(1000, 'x')], keys: [Buffer.from('key')] })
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

/** The connection to one leader, which gets a record for each of its partitions in turn. */
class LeaderConnection {
  /** The latency of each acknowledged record. */
  latencies: number[] = []
  failure: Error | undefined
  readonly #socket: Socket
  readonly #partitions: readonly number[]
  readonly #isPaced: boolean
  /** When each record that is waiting to be sent was produced. */
  readonly #waiting: number[] = []
  /** The same for the records of each request in flight. */
  readonly #inFlight: number[][] = []
  #next = 0

  constructor(port: number, partitions: readonly number[], isPaced: boolean) {
    this.#partitions = partitions
    this.#isPaced = isPaced
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true })
    this.#socket.on('error', (error) => {
      this.failure ??= error
    })
    let bytes: Buffer = Buffer.alloc(0)
    this.#socket.on('data', (chunk: Buffer) => {
      bytes = bytes.length === 0 ? chunk : Buffer.concat([bytes, chunk])
      while (bytes.length >= 4 && bytes.length >= 4 + bytes.readInt32BE(0)) {
        const nowMs = performance.now()
        for (const producedMs of this.#inFlight.shift()!) this.latencies.push(nowMs - producedMs)
        const { error } = produceError(bytes, 4)
        if (error !== 0) this.failure ??= new Error(`Produce failed with error code ${error}`)
        bytes = bytes.subarray(4 + bytes.readInt32BE(0))
      }
      this.produce(0)
    })
    this.produce(0)
  }

  /** Adds records, and sends all that are waiting unless too many requests are in flight. */
  produce(count: number): void {
    const partitions = this.#partitions
    const add = (records: number) => this.#waiting.push(...Array(records).fill(performance.now()))
    add(count)
    while (this.#inFlight.length < IN_FLIGHT_MAX) {
      if (!this.#isPaced) add(partitions.length)
      const records = this.#waiting.splice(0, partitions.length)
      if (records.length === 0) return
      this.#inFlight.push(records)
      const targets = records.map(() => partitions[this.#next++ % partitions.length]!)
      this.#socket.write(keyedProduceFrame(TOPIC, targets, BATCH))
    }
  }

  close(): void {
    this.#socket.destroy()
  }
}

/** Loads the cluster for `warmSeconds` and then measures it for `seconds`. */
async function measure(
  group: ServerGroup,
  { partitions, isPaced }: Workload,
  { seconds, warmSeconds }: { readonly seconds: number; readonly warmSeconds: number },
): Promise<Results> {
  const connections = group.nodes.map(({ ports }, index) => {
    const led = Array.from({ length: partitions }, (_, i) => i).filter((i) => i % NODES === index)
    return new LeaderConnection(ports.kafka, led, isPaced)
  })
  let dueMs = performance.now()
  const tick = () => {
    for (; dueMs <= performance.now(); dueMs += PERIOD_MS) {
      for (const connection of connections) connection.produce(RECORDS_PER_TICK)
    }
  }
  const timer = isPaced ? setInterval(tick, PERIOD_MS) : undefined
  try {
    await sleep(warmSeconds * 1000)
    for (const connection of connections) connection.latencies = []
    const pids = group.nodes.map(({ pid }) => pid)
    const cpuBefore = cpuSecondsOf(pids)
    await sleep(seconds * 1000)
    for (const { failure } of connections) if (failure !== undefined) throw failure
    const latencies = connections.flatMap((connection) => connection.latencies)
    return {
      'records/s': latencies.length / seconds,
      'p50 ms': quantile(latencies, 0.5),
      'p99 ms': quantile(latencies, 0.99),
      cores: (cpuSecondsOf(pids) - cpuBefore) / seconds,
    }
  } finally {
    clearInterval(timer)
    for (const connection of connections) connection.close()
  }
}

async function prepare(workload: Workload, context: BenchmarkContext): Promise<Prepared> {
  const { options } = context.target
  const own = options.peer === 'kafka' ? {} : workload.configs
  const configs = { ...own, ...(workload.isPaced ? {} : RETENTION) }
  const group = await ServerGroup.start({ ...options, count: NODES })
  try {
    const { partitions } = workload
    await makeReplicatedTopic(group, TOPIC, { partitions, configs, isSpread: true })
    await measure(group, workload, { seconds: FRESH_WARM_SECONDS[options.peer], warmSeconds: 0 })
  } catch (error) {
    await group.remove()
    throw error
  }
  return { measure: () => measure(group, workload, context), close: () => group.remove() }
}

const WORKLOADS: Readonly<Record<string, Workload>> = {
  'keyed-100p': { partitions: 100, isPaced: true },
  'keyed-unsynced-100p': { partitions: 100, isPaced: true, configs: { flush: 'none' } },
  'keyed-1000p': { partitions: 1000, isPaced: true },
  'keyed-unsynced-1000p': { partitions: 1000, isPaced: true, configs: { flush: 'none' } },
  'keyed-max-100p': { partitions: 100, isPaced: false },
}

export const KEYED_BENCHMARKS: readonly Benchmark[] = Object.entries(WORKLOADS).map(
  ([name, workload]) => alternating({ name, prepare: (context) => prepare(workload, context) }),
)
