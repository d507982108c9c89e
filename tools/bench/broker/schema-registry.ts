/**
 * The cost of the schema registry: lookups by ID, a start with many versions, validation in the
 * broker, and a node that does not use it. Two variables name the programs to compare with:
 *
 * - KARAPACE is an executable that starts Karapace's registry, which reads `KARAPACE_*` settings.
 * - PREVIOUS_PROGRAM is the `odradek.cjs` of a release without the registry.
 */
import { spawn } from 'node:child_process'
import { on, once } from 'node:events'
import { Agent, get } from 'node:http'
import { createConnection, type Socket } from 'node:net'
import { freePorts } from '../../../base/testing/free-ports.ts'
import { until } from '../../../base/testing/until.ts'
import { connect } from '../../../libraries/client/client.ts'
import { httpTransport } from '../../../libraries/schemas/http-transport.ts'
import { RestClient } from '../../../libraries/schemas/rest-client.ts'
import { produceError, produceFrame } from '../../rig/frames.ts'
import { type ServerOptions, type ServerProcess, sleep, startServer } from '../../rig/processes.ts'
import { startRegistryGroup } from '../../rig/registry-group.ts'
import { makeTopic } from '../../rig/wire.ts'
import type { LoadJob } from '../clients/load-job.ts'
import { sampleBatch } from '../clients/sample-batches.ts'
import type { Benchmark, BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSeconds, exactCpuSeconds, residentBytes, spread } from '../harness/measure.ts'

type Load = Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'>

const LOOKED_UP = 100
const CONNECTIONS = 16
const VERSIONS = 50_000
const SUBJECTS = 5000
const STARTS = 15
const IDLE_MS = 1500
const WARM_ROUNDS = 30
const VALIDATION_ROUNDS = 600
const SLICE_REQUESTS = 20
const IN_FLIGHT = 5

const clientOf = (url: string) => new RestClient(httpTransport({ urls: [url], timeoutMs: 30_000 }))
const median = (values: readonly number[]) => spread(values).median

/** A schema of about 500 bytes, which is compatible with all the others. */
function schemaOf(number: number) {
  const fields = Array.from({ length: 8 }, (_, at) => {
    return { name: `field${at}`, type: ['null', 'string'], default: null }
  })
  return { schema: JSON.stringify({ type: 'record', name: 'Event', doc: `${number}`, fields }) }
}

async function concurrently(work: () => Promise<boolean>): Promise<void> {
  const loop = async () => {
    while (await work());
  }
  await Promise.all(Array.from({ length: CONNECTIONS }, loop))
}

async function withRegistry(
  options: ServerOptions,
  measure: (server: ServerProcess, url: string) => Promise<Results>,
): Promise<Results> {
  const { group, urls } = await startRegistryGroup({ ...options, count: 1 })
  return measure(group.nodes[0]!, urls[0]!).finally(() => group.remove())
}

async function lookupsPerCpuSecond(url: string, pid: number, seconds: number): Promise<number> {
  const ids: number[] = []
  for (let i = 0; i < LOOKED_UP; i++)
    ids.push((await clientOf(url).register(`s${i}`, schemaOf(i))).id)
  const agent = new Agent({ keepAlive: true })
  const load = async () => {
    const [endMs, cpuBefore] = [performance.now() + seconds * 1000, cpuSeconds(pid)]
    let count = 0
    await concurrently(async () => {
      const request = get(`${url}/schemas/ids/${ids[count++ % LOOKED_UP]}`, { agent })
      const [response] = await once(request, 'response')
      if (response.statusCode !== 200) throw new Error(`${url}: status ${response.statusCode}`)
      await once(response.resume(), 'end')
      return performance.now() < endMs
    })
    return count / (cpuSeconds(pid) - cpuBefore)
  }
  // The first round warms the server up.
  return load()
    .then(load)
    .finally(() => agent.destroy())
}

async function karapaceLookups(program: string, bootstrap: string, seconds: number) {
  const [port] = await freePorts(1)
  const env = {
    ...process.env,
    KARAPACE_BOOTSTRAP_URI: bootstrap,
    KARAPACE_HOST: '127.0.0.1',
    KARAPACE_PORT: String(port),
    KARAPACE_ADVERTISED_HOSTNAME: '127.0.0.1',
    KARAPACE_KARAPACE_REGISTRY: 'true',
    KARAPACE_LOG_LEVEL: 'WARNING',
  }
  const child = spawn(program, { env, stdio: 'ignore' })
  const exited = once(child, 'exit')
  const url = `http://127.0.0.1:${port}`
  const isWritable = () =>
    clientOf(url)
      .register('s0', schemaOf(0))
      .then(Boolean, () => false)
  try {
    await until('Karapace accepts a schema', isWritable, { timeoutMs: 90_000, intervalMs: 500 })
    return await lookupsPerCpuSecond(url, child.pid!, seconds)
  } finally {
    child.kill('SIGKILL')
    await exited
  }
}

function lookups({ target, seconds }: BenchmarkContext): Promise<Results> {
  return withRegistry(target.options, async (server, url) => {
    const ours = await lookupsPerCpuSecond(url, server.pid, seconds)
    const program = process.env['KARAPACE']
    if (program === undefined) return { 'lookups/CPU s': ours }
    const theirs = await karapaceLookups(program, server.bootstrap, seconds)
    return { 'lookups/CPU s': ours, Karapace: theirs, ratio: ours / theirs }
  })
}

/** Restarts a server. Returns the time until `isUsable` resolves, and the memory soon after. */
async function restart(server: ServerProcess, isUsable: () => Promise<unknown>) {
  await server.stop()
  const beganMs = performance.now()
  await server.start()
  await isUsable()
  const seconds = (performance.now() - beganMs) / 1000
  await sleep(IDLE_MS)
  return { seconds, megabytes: residentBytes(server.pid) / 1e6 }
}

function mediansOf(starts: readonly Awaited<ReturnType<typeof restart>>[]): [number, number] {
  return [median(starts.map((one) => one.seconds)), median(starts.map((one) => one.megabytes))]
}

function manyVersions({ target }: BenchmarkContext): Promise<Results> {
  const properties = { ...target.options.properties, 'flush.policy': 'none' }
  return withRegistry({ ...target.options, properties }, async (server, url) => {
    const client = clientOf(url)
    const measure = async (id: number) => {
      const starts = []
      const lookUp = async () => (await client.schema(id))!.schema
      while (starts.length < 3) starts.push(await restart(server, lookUp))
      return mediansOf(starts)
    }
    const [seconds, megabytes] = await measure((await client.register('s0', schemaOf(0))).id)
    let count = 1
    await concurrently(async () => {
      const number = count++
      if (number < VERSIONS) await client.register(`s${number % SUBJECTS}`, schemaOf(number))
      return number < VERSIONS
    })
    const [fullSeconds, fullMegabytes] = await measure(VERSIONS)
    return {
      'start s': fullSeconds,
      'more s': fullSeconds - seconds,
      'memory MB': fullMegabytes,
      'more MB': fullMegabytes - megabytes,
    }
  })
}

/** Sends the same batch to each partition of a topic, and returns the server's CPU time. */
async function sliceCost(pid: number, sockets: readonly Socket[], frames: readonly Buffer[]) {
  const before = exactCpuSeconds(pid)
  const produce = async (socket: Socket, at: number) => {
    let [sent, received, pending] = [0, 0, Buffer.alloc(0)]
    for (; sent < IN_FLIGHT; sent++) socket.write(frames[at]!)
    for await (const [chunk] of on(socket, 'data', { close: ['close'] })) {
      pending = Buffer.concat([pending, chunk])
      while (pending.length >= 4 && pending.length >= 4 + pending.readInt32BE()) {
        const { error } = produceError(pending, 4)
        if (error !== 0) throw new Error(`Produce failed with error code ${error}`)
        pending = pending.subarray(4 + pending.readInt32BE())
        if (++received === SLICE_REQUESTS) return
        if (sent++ < SLICE_REQUESTS) socket.write(frames[at]!)
      }
    }
    throw new Error('the server closed a connection')
  }
  await Promise.all(sockets.map(produce))
  return exactCpuSeconds(pid) - before
}

/**
 * Loads a topic with validation and two without in turn, with the same records. The cost of a write
 * drifts by more than that of validation, so each turn lasts only milliseconds. The second topic
 * without validation shows the error of the method.
 */
function validation({ target }: BenchmarkContext, load: Load): Promise<Results> {
  const properties = { ...target.options.properties, 'log.retention.check.interval.ms': '1000' }
  return withRegistry({ ...target.options, properties }, async ({ ports, pid }, url) => {
    const port = ports.kafka
    const { id: schemaId } = await clientOf(url).register('checked-value', schemaOf(0))
    const configs = { 'segment.bytes': '16777216', 'retention.bytes': '16777216' }
    const topics = ['plain', 'checked', 'control']
    for (const name of topics) await makeTopic(port, { name, partitions: load.partitions, configs })
    // Creating a topic writes a record without a schema, so validation is enabled afterwards.
    const client = await connect({ brokers: `127.0.0.1:${port}`, log() {} })
    const change = { 'confluent.value.schema.validation': 'true' }
    await client.admin.alterConfigs({ topic: 'checked' }, change).finally(() => client.close())
    const sockets = Array.from({ length: load.partitions }, () =>
      createConnection({ port, host: '127.0.0.1', noDelay: true }),
    )
    const results: Results = {}
    try {
      for (const [recordCount, valueBytes] of [
        [64, 1000],
        [160, 100],
      ] as const) {
        const job = { ...load, port, topic: '', seconds: 0, warmSeconds: 0 }
        const batch = sampleBatch({ ...job, schemaId, recordCount, valueBytes })
        const frames = topics.map((topic) =>
          sockets.map((_, partition) => produceFrame(topic, partition, batch, load.acks)),
        )
        const rounds: number[][] = []
        for (let round = 0; round < WARM_ROUNDS + VALIDATION_ROUNDS; round++) {
          const costs: number[] = []
          // All six orders cancel out any cost that a turn leaves to the next.
          for (const turn of round % 2 === 0 ? [0, 1, 2] : [2, 1, 0]) {
            const at = (round + turn) % topics.length
            costs[at] = await sliceCost(pid, sockets, frames[at]!)
          }
          if (round >= WARM_ROUNDS) rounds.push(costs)
        }
        const more = (at: number) => 100 * (median(rounds.map((one) => one[at]! / one[0]!)) - 1)
        results[`more CPU % at ${valueBytes} B`] = more(1)
        results[`control % at ${valueBytes} B`] = more(2)
      }
    } finally {
      for (const socket of sockets) socket.destroy()
    }
    return results
  })
}

async function unused({ target }: BenchmarkContext): Promise<Results> {
  const program = process.env['PREVIOUS_PROGRAM']
  const servers = [await startServer(target.options)]
  try {
    if (program !== undefined) servers.push(await startServer({ ...target.options, program }))
    const starts = servers.map((): Awaited<ReturnType<typeof restart>>[] => [])
    for (let round = 0; round < STARTS; round++) {
      for (const [at, one] of servers.entries())
        starts[at]!.push(await restart(one, async () => {}))
    }
    const [ours, theirs] = starts.map(mediansOf)
    return {
      'start s': ours![0],
      'idle MB': ours![1],
      ...(theirs && { 'previous start s': theirs[0], 'previous idle MB': theirs[1] }),
    }
  } finally {
    await Promise.all(servers.map((server) => server.remove()))
  }
}

/** They return no results for Kafka, which has no registry. */
export function registryBenchmarks(load: Load): Benchmark[] {
  const all = {
    'registry-lookups': lookups,
    'registry-50000': manyVersions,
    'registry-validation': (context: BenchmarkContext) => validation(context, load),
    'registry-off': unused,
  }
  return Object.entries(all).map(([name, measure]) => {
    const run = async (context: BenchmarkContext) =>
      context.target.options.peer === 'kafka' ? {} : measure(context)
    return { name, startsOwnServers: true, runs: 1, inShort: false, run }
  })
}
