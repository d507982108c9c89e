/**
 * Searches 1 GB of JSON over HTTP for a record that does not exist. Measures the speed of the scan,
 * the gaps between its progress events, how soon it stops when it is cancelled, and what it does to
 * the latency of a producer on the same node.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { delay } from '../../../base/clock.ts'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { ApiClient } from '../../../http/testing/api-client.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { prepareServer } from '../../rig/processes.ts'
import { createTopics, waitUntilWritable } from '../../rig/wire.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'

const TOPICS = [
  { name: 'searched', partitions: 6 },
  { name: 'written', partitions: 1 },
]
const RECORDS = 1_000_000
const RECORDS_PER_SEND = 2000
const NOTE = 'lorem ipsum '.repeat(80)
const PAUSE_MS = 2
const SEARCH = { topic: 'searched', filter: 'value.amount < 0' }
/** Idle and searching periods alternate, so that a drift of the machine affects both alike. */
const ROUNDS = 3
const CANCELS = 5
/** The decoder is watched for this long after a cancellation. */
const CANCEL_WATCH_MS = 1000
/** Less CPU time than this between two samples is housekeeping, not decoding. */
const BUSY_NS = 500_000

/** Returns no results for Kafka, which has no search. */
export async function recordSearch({ target, seconds }: BenchmarkContext): Promise<Results> {
  if (target.options.peer === 'kafka') return {}
  const server = await prepareServer(target.options)
  const options = { bootstrap: [server.bootstrap], clientId: 'bench', timeoutMs: 60_000 }
  const cluster = new Cluster({ network: realNetwork, clock: realClock }, options)
  try {
    await server.start()
    await createTopics(server.ports.kafka, TOPICS)
    await waitUntilWritable(server.ports.kafka, TOPICS)
    const producer = new Producer(cluster)
    await fill(producer)
    const api = new ApiClient(`http://127.0.0.1:${server.ports.http}`)
    const firstPageMs = await timed(api.call('records', { topic: 'searched' }))
    await latenciesDuring(producer, searchAll(api)) // warms up the producer and the search
    const idleMs: number[] = []
    const searchingMs: number[] = []
    const searches: Search[] = []
    for (let round = 0; round < ROUNDS; round++) {
      idleMs.push(...(await latenciesDuring(producer, delay(realClock, 1000 * seconds))))
      const search = searchAll(api)
      searchingMs.push(...(await latenciesDuring(producer, search)))
      searches.push(await search)
    }
    const cancelsMs: number[] = []
    while (cancelsMs.length < CANCELS) cancelsMs.push(await cancelMs(api, server.pid))
    const searchMs = searches.reduce((sum, { durationMs }) => sum + durationMs, 0) / ROUNDS
    return {
      'first page ms': firstPageMs,
      'records/s': (1000 * RECORDS) / searchMs,
      'longest progress gap ms': Math.max(...searches.map(({ longestGapMs }) => longestGapMs)),
      'slowest cancel ms': Math.max(...cancelsMs),
      'produce p99 ms, idle': p99Of(idleMs),
      'produce p99 ms, searching': p99Of(searchingMs),
      'produce p99 rise %': 100 * (p99Of(searchingMs) / p99Of(idleMs) - 1),
    }
  } finally {
    await cluster.close()
    await server.remove()
  }
}

async function fill(producer: Producer): Promise<void> {
  for (let first = 0; first < RECORDS; first += RECORDS_PER_SEND) {
    const records = Array.from({ length: RECORDS_PER_SEND }, (_, at) => ({
      key: Buffer.from(`u-${first + at}`),
      value: Buffer.from(JSON.stringify({ id: first + at, amount: at, note: NOTE })),
    }))
    await producer.send('searched', records)
  }
}

interface Search {
  readonly durationMs: number
  readonly longestGapMs: number
}

async function searchAll(api: ApiClient): Promise<Search> {
  const startedMs = realClock.monotonicMs()
  let [lastMs, longestGapMs, scanned] = [startedMs, 0, 0]
  let cursor: string | undefined
  do {
    for await (const { event, data } of api.events('search', { ...SEARCH, cursor })) {
      longestGapMs = Math.max(longestGapMs, realClock.monotonicMs() - lastMs)
      lastMs = realClock.monotonicMs()
      if (event === 'failure') throw new Error(data.error)
      if (event !== 'end') continue
      if (data.failures[0] !== undefined) throw new Error(data.failures[0].error)
      scanned += data.scannedRecords
      cursor = data.cursor ?? undefined
    }
  } while (cursor !== undefined)
  if (scanned < RECORDS) throw new Error(`The search scanned ${scanned} of ${RECORDS} records`)
  return { durationMs: lastMs - startedMs, longestGapMs }
}

/**
 * Disconnects from a running search, and returns how long the node's decoder process stays busy.
 * The node reads only when the decoder is ready for more, so the whole search has stopped by then.
 */
async function cancelMs(api: ApiClient, nodePid: number): Promise<number> {
  let cancelledMs: number | undefined
  let [decoderPid, cpuNs] = ['', 0]
  for await (const { event, data } of api.events('search', SEARCH)) {
    if (event !== 'progress' || data.scannedRecords === 0) continue
    decoderPid = childOf(nodePid) ?? ''
    cpuNs = cpuNsOf(decoderPid)
    cancelledMs = realClock.monotonicMs()
    break
  }
  if (cancelledMs === undefined || cpuNs === 0) throw new Error('No search was running')
  let busyMs = 0
  while (realClock.monotonicMs() - cancelledMs < CANCEL_WATCH_MS) {
    await delay(realClock, PAUSE_MS)
    const beforeNs = cpuNs
    cpuNs = cpuNsOf(decoderPid)
    if (Math.abs(cpuNs - beforeNs) > BUSY_NS) busyMs = realClock.monotonicMs() - cancelledMs
  }
  return busyMs
}

/** Returns an empty text for a process that has exited. Needs Linux. */
function processFile(pid: string, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8')
  } catch {
    return ''
  }
}

const childOf = (parent: number) =>
  readdirSync('/proc').find((pid) => processFile(pid, 'status').includes(`\nPPid:\t${parent}\n`))

/** The CPU time of a process's main thread, or 0 if it has exited. */
const cpuNsOf = (pid: string) => Number(processFile(pid, 'schedstat').split(' ')[0])

async function timed(work: Promise<unknown>): Promise<number> {
  const startedMs = realClock.monotonicMs()
  await work
  return realClock.monotonicMs() - startedMs
}

const p99Of = (timesMs: readonly number[]) =>
  timesMs.toSorted((a, b) => a - b)[Math.floor(0.99 * timesMs.length)]!

async function latenciesDuring(producer: Producer, work: Promise<unknown>): Promise<number[]> {
  let isOver = false
  const stop = () => {
    isOver = true
  }
  work.then(stop, stop)
  const timesMs: number[] = []
  while (!isOver) {
    timesMs.push(await timed(producer.send('written', [{ value: Buffer.from(NOTE) }])))
    await delay(realClock, PAUSE_MS)
  }
  await work
  return timesMs
}
