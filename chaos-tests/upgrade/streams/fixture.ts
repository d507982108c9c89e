/**
 * The state that a release of the stream library has left: the data directory of a cluster, with
 * the application's topics and offsets, and the application's local state.
 */
import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { brotliCompressSync, brotliDecompressSync, constants } from 'node:zlib'
import { until } from '../../../base/testing/until.ts'
import { type Client, connect } from '../../../libraries/client/client.ts'
import { json, string, topic } from '../../../libraries/streams/app.ts'
import { startCluster, type TestCluster } from '../../../testing/cluster.ts'
import { temporaryDirectory } from '../../../tools/rig/processes.ts'
import { RELEASES } from '../../../tools/rig/releases.ts'
import { type Files, writeFiles } from '../fixture.ts'
import { INPUTS, inputOf, linesOf, OUT, type Result } from './program.ts'

export const STREAM_FIXTURES = join(import.meta.dirname, 'fixtures/')

export const STREAM_RELEASES = RELEASES.filter(({ format }) => format >= 2)

export interface StreamFixture {
  readonly isBasic: boolean
  /** The date at which the application stopped. */
  readonly stoppedMs: number
  readonly cluster: Files
  readonly state: Files
}

/** Base64 would hide from the compression that the journal repeats the segments. */
function recoded(fixture: StreamFixture, from: BufferEncoding, to: BufferEncoding): StreamFixture {
  const recode = (files: Files): Files => {
    const entries = Object.entries(files)
    return Object.fromEntries(
      entries.map(([path, text]) => [path, Buffer.from(text, from).toString(to)]),
    )
  }
  return { ...fixture, cluster: recode(fixture.cluster), state: recode(fixture.state) }
}

export function writeStreamFixture(fixture: StreamFixture, file: string): void {
  const params = { [constants.BROTLI_PARAM_QUALITY]: 9, [constants.BROTLI_PARAM_LGWIN]: 24 }
  const text = JSON.stringify(recoded(fixture, 'base64', 'latin1'))
  writeFileSync(file, brotliCompressSync(text, { params }))
}

export function readStreamFixture(name: string): StreamFixture {
  const bytes = brotliDecompressSync(readFileSync(join(STREAM_FIXTURES, `${name}.json.br`)))
  return recoded(JSON.parse(bytes.toString()) as StreamFixture, 'latin1', 'base64')
}

const SETTINGS = { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 1 }

/** A cluster and a state directory. Until `remove`, this process lives at the fixture's date. */
export class Stage {
  readonly directory = temporaryDirectory('stream-fixture')
  readonly state = join(this.directory, 'state')
  readonly data = join(this.directory, 'cluster')
  cluster!: TestCluster
  client!: Client
  readonly #now = Date.now
  #isStopped = false

  /** Retention, the expiry of offsets and the age of local state all depend on the date. */
  private constructor(nowMs: number) {
    const now = this.#now
    const shiftMs = nowMs - now()
    Date.now = () => now() + shiftMs
  }

  static async start(nowMs: number, files: Partial<StreamFixture> = {}): Promise<Stage> {
    const stage = new Stage(nowMs)
    try {
      writeFiles(files.cluster ?? {}, stage.data)
      writeFiles(files.state ?? {}, stage.state)
      const topics = [...INPUTS, { name: OUT, partitions: 1 }]
      const options = { nodes: 1, directory: stage.data, settings: SETTINGS, topics }
      stage.cluster = await startCluster(options)
      stage.client = await connect({ brokers: stage.cluster.brokers, handleSignals: false })
    } catch (error) {
      await stage.remove()
      throw error
    }
    return stage
  }

  async send(round: number): Promise<void> {
    for (const [name, input] of Map.groupBy(inputOf(round), (one) => one.topic)) {
      const records = input.map(({ key, value, timestampMs }) => ({ key, value, timestampMs }))
      await this.client.send(topic(name, { key: string, value: json<unknown>() }), records)
    }
  }

  /** Waits for the expected results, and fails with the difference if they do not come. */
  async expectLines(expected: readonly string[]): Promise<void> {
    const isDone = async () => isDeepStrictEqual(await this.#lines(), expected)
    const waiting = { timeoutMs: 60_000, intervalMs: 250 }
    await until('the results are complete', isDone, waiting).catch(() => {})
    assert.deepEqual(await this.#lines(), expected)
  }

  async #lines(): Promise<string[]> {
    const results: Result[] = []
    const out = topic(OUT, { key: string, value: json<Result>() })
    for await (const { value } of this.client.read(out, { until: 'latest' })) results.push(value!)
    return linesOf(results)
  }

  async stop(): Promise<void> {
    if (this.#isStopped) return
    this.#isStopped = true
    await this.client?.close()
    await this.cluster?.stop()
  }

  async remove(): Promise<void> {
    await this.stop().finally(() => {
      Date.now = this.#now
      rmSync(this.directory, { recursive: true, force: true })
    })
  }
}
