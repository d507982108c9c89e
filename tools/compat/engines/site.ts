/** The surroundings of an engine: three nodes whose findings are watched, and a steady input. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { until } from '../../../base/testing/until.ts'
import { type Client, connect } from '../../../libraries/client/client.ts'
import type { Kind } from '../../../node/health/findings/catalogue.ts'
import { clientOf, JavaProgram, QUICK_START } from '../../rig/java-program.ts'
import { page } from '../../rig/nodes.ts'
import { sleep, temporaryDirectory } from '../../rig/processes.ts'
import { progress, recordsOf, repeat, textTopic } from '../../rig/results.ts'
import { ServerGroup, waitUntilInSync } from '../../rig/server-group.ts'

/** The findings that a killed node causes by itself. */
const OF_THE_KILL: readonly Kind[] = [
  'node-down',
  'node-unreachable',
  'under-replicated-partitions',
]
/** A node reports a client that it keeps rejecting only after two minutes and a sample. */
const WATCH_MS = 140_000
const KEY_COUNT = 17

export class Site {
  readonly directory = temporaryDirectory('engine')
  readonly cluster: ServerGroup
  readonly client: Client
  /** The committed values of the topic `input`, which have the form KEY:SERIAL. */
  readonly written: string[] = []
  /** The programs whose output is printed if the test fails. */
  readonly programs: (AsyncDisposable & { readonly output: string })[] = []
  readonly #kinds = new Set<string>()
  readonly #watch: AsyncDisposable
  #firstResultMs: number | undefined

  private constructor(cluster: ServerGroup, client: Client) {
    this.cluster = cluster
    this.client = client
    this.#watch = repeat(() => this.#findings(), 2000)
  }

  static async run(test: (site: Site) => Promise<void>): Promise<void> {
    const properties = { 'log.cleaner.backoff.ms': '1000' }
    await using cluster = await ServerGroup.start({ peer: 'odradek', count: 3, properties })
    await using client = await connect({ brokers: cluster.bootstrap, handleSignals: false })
    const site = new Site(cluster, client)
    try {
      await test(site)
    } catch (error) {
      process.stderr.write(site.programs.at(-1)?.output.slice(-6000) ?? '')
      throw error
    } finally {
      for (const one of [site.#watch, ...site.programs]) await one[Symbol.asyncDispose]()
      rmSync(site.directory, { recursive: true, force: true })
    }
  }

  async createTopics(...names: string[]): Promise<void> {
    await this.client.admin.createTopics(names, { partitions: 3 })
  }

  /** Starts the class `Job` of an engine. */
  startJob(libs: string, jobArguments: string[], flags: readonly string[] = []): JavaProgram {
    const { directory } = this
    const options = {
      directory,
      flags: [...QUICK_START, `-Djava.io.tmpdir=${directory}`, ...flags],
    }
    const job = new JavaProgram('job', libs, 'Job', jobArguments, options)
    this.programs.push(job)
    job.start()
    return job
  }

  /** Writes committed and aborted transactions to `input`, until the result is disposed of. */
  feed(client = this.client): AsyncDisposable {
    const producer = client.transactional('feed')
    const abort = new Error('aborted on purpose')
    let count = 0
    return repeat(async () => {
      const isAborted = ++count % 4 === 0
      const records = Array.from({ length: 6 }, (_, at) => {
        const serial = this.written.length + at
        const key = `k${serial % KEY_COUNT}`
        return { key, value: `${key}:${isAborted ? 'aborted' : serial}` }
      })
      try {
        await producer.transaction(async (transaction) => {
          await transaction.send(textTopic('input'), records)
          if (isAborted) throw abort
        })
        this.written.push(...records.map(({ value }) => value))
      } catch (error) {
        if (error !== abort) throw error
      }
    }, 500)
  }

  /** Returns the committed values of the topic `output`. */
  readonly output = async (): Promise<string[]> =>
    (await recordsOf(this.client, 'output')).map(({ value }) => value!)

  async progress(): Promise<void> {
    await progress(async () => (await this.output()).length)
    this.#firstResultMs ??= performance.now()
  }

  /** Kills each node in turn, and so every leader and coordinator. Results must keep arriving. */
  async killNodes(): Promise<void> {
    await this.progress()
    for (const node of this.cluster.nodes) {
      await node.kill()
      await this.progress()
      await node.start()
      await this.#untilInSync()
    }
  }

  /** Call this while the engine is still working. */
  async expectNoFinding(): Promise<void> {
    await sleep(Math.max(0, this.#firstResultMs! + WATCH_MS - performance.now()))
    assert.deepEqual(
      [...this.#kinds].filter((kind) => !OF_THE_KILL.includes(kind as Kind)),
      [],
    )
    assert.ok(this.#kinds.size > 0, 'the watch has seen the killed nodes')
    for (const { ports } of this.cluster.nodes) await page(ports.http, '/metrics')
    await until('the findings have cleared', async () => (await this.#findings()).length === 0)
  }

  async #untilInSync(): Promise<void> {
    const cluster = clientOf(this.cluster.bootstrap)
    await waitUntilInSync(cluster, null, 120_000).finally(() => cluster.close())
  }

  async #findings(): Promise<string[]> {
    // A killed node does not respond.
    const scrapes = this.cluster.nodes.map(({ ports }) =>
      page(ports.http, '/metrics').catch(String),
    )
    const text = (await Promise.all(scrapes)).join('\n')
    const series = text.matchAll(/^odradek_finding_seconds\{.*?kind="(.+?)"/gm)
    const kinds = Array.from(series, ([, kind]) => kind!)
    for (const kind of kinds) this.#kinds.add(kind)
    return kinds
  }
}
