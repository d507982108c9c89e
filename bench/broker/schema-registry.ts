/**
 * The cost of the schema registry: lookups by ID, a start with many versions, validation in the
 * broker, and a node that does not use it. Two variables name the programs to compare with:
 *
 * - KARAPACE is an executable that starts Karapace's registry, which reads `KARAPACE_*` settings.
 * - PREVIOUS_PROGRAM is the `odradek.cjs` of a release without the registry.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { Agent, get } from 'node:http'
import { until } from '../../base/testing/until.ts'
import {
  freePorts,
  type ServerOptions,
  type ServerProcess,
  sleep,
  startServer,
} from '../../chaos-tests/cluster/processes.ts'
import { startRegistryGroup } from '../../chaos-tests/cluster/registry-group.ts'
import { makeTopic } from '../../chaos-tests/cluster/wire.ts'
import { connect } from '../../client/client.ts'
import { httpTransport } from '../../schemas/http-transport.ts'
import { RestClient } from '../../schemas/rest-client.ts'
import type { LoadJob } from '../clients/load-job.ts'
import type { Benchmark, BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSeconds, residentBytes, runLoadProcess, spread } from '../harness/measure.ts'

type Load = Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'>

const LOOKED_UP = 100
const CONNECTIONS = 16
const VERSIONS = 50_000
const SUBJECTS = 5000
const STARTS = 5
const IDLE_MS = 1500
const VALIDATION_ROUNDS = 3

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
    return { 'lookups/CPU s': ours, Karapace: theirs, 'ratio (target 5)': ours / theirs }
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
      'more s (target 1)': fullSeconds - seconds,
      'memory MB': fullMegabytes,
      'more MB (target 100)': fullMegabytes - megabytes,
    }
  })
}

/** Loads a topic with validation and one without in turn, with the same records. */
function validation({ target }: BenchmarkContext, load: Load): Promise<Results> {
  return withRegistry(target.options, async ({ ports: { kafka: port }, pid }, url) => {
    const { id: schemaId } = await clientOf(url).register('checked-value', schemaOf(0))
    const configs = { 'segment.bytes': '67108864', 'retention.bytes': '67108864' }
    for (const name of ['plain', 'checked']) {
      await makeTopic(port, { name, partitions: load.partitions, configs })
    }
    // Creating a topic writes a record without a schema, so validation is enabled afterwards.
    const client = await connect({ brokers: `127.0.0.1:${port}`, log() {} })
    const change = { 'confluent.value.schema.validation': 'true' }
    await client.admin.alterConfigs({ topic: 'checked' }, change).finally(() => client.close())
    const results: Results = {}
    for (const [recordCount, valueBytes] of [
      [64, 1000],
      [160, 100],
    ] as const) {
      const job = { ...load, port, schemaId, recordCount, valueBytes, seconds: 1, warmSeconds: 0.2 }
      const cost = async (topic: string) => {
        const run = await runLoadProcess({ ...job, topic }, [pid])
        if (run.error !== undefined) throw new Error(run.error)
        return run.cpuSeconds / run.bytes
      }
      const ratios = []
      while (ratios.length <= VALIDATION_ROUNDS) {
        // This order cancels out any drift, and any cost that a run leaves to the next.
        const [first, plain, again, last] = [
          await cost('checked'),
          await cost('plain'),
          await cost('plain'),
          await cost('checked'),
        ]
        ratios.push((first + last) / (plain + again))
      }
      results[`more CPU % at ${valueBytes} B (target 5)`] = 100 * (median(ratios.slice(1)) - 1)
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
