/** The steps of the README as tests. They run in order, and share one `odradek dev`. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { HTTP_PORT_OFFSET } from '../../cli/dev/dev-node.ts'
import { ApiClient } from '../../http/testing/api-client.ts'
import type { Project } from './project.ts'
import type { Terminal } from './terminal.ts'

/** Retention and compaction check the logs often. */
const SETTINGS = [
  'log.cleaner.backoff.ms=500',
  'log.cleaner.min.cleanable.ratio=0',
  'log.retention.check.interval.ms=500',
  'log.segment.delete.delay.ms=0',
]
const SCHEMA = '{"type":"record","name":"Order","fields":[{"name":"amount","type":"int"}]}'

export class ReadmeSteps {
  readonly #project: () => Project
  #dev: Terminal | undefined

  /** `project` is called once the tests run. */
  constructor(project: () => Project) {
    this.#project = project
  }

  get #api(): ApiClient {
    return new ApiClient(`http://127.0.0.1:${this.#project().port + HTTP_PORT_OFFSET}`)
  }

  #odradek(words: string): Promise<string> {
    return this.#project().run(`${this.#project().odradek} ${words}`)
  }

  #program(name: string): Terminal {
    const project = this.#project()
    return project.start(`${project.node} ${name}.${project.extension}`)
  }

  #values(topic: string): Promise<string> {
    return this.#odradek(`consume ${topic} --from-beginning --exit`)
  }

  /** Lists the files below the nodes' directories whose paths match. */
  #files(pattern: RegExp): string[] {
    const list = (path: string): string[] =>
      readdirSync(path, { withFileTypes: true }).flatMap((entry) =>
        entry.isDirectory() ? list(join(path, entry.name)) : join(path, entry.name),
      )
    try {
      return list(join(this.#project().folder, '.odradek')).filter((path) => pattern.test(path))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error
      return this.#files(pattern) // A node has just removed a directory.
    }
  }

  async #startDev(odradek = this.#project().odradek): Promise<void> {
    const project = this.#project()
    this.#dev = project.start(`${odradek} dev --port ${project.port} --set ${SETTINGS.join(' ')}`)
    await this.#dev.until(/ready in \d/)
  }

  dev(): void {
    it('starts three nodes', () => this.#startDev())
  }

  commands(): void {
    it('runs the commands of the quick start', async () => {
      const project = this.#project()
      const npx = project.npx ?? project.odradek
      await project.run(`${npx} topic create notes --partitions 6`)
      await project.run(`echo hello| ${npx} produce notes`)
      assert.match(await project.run(`${npx} consume notes --from-beginning --exit`), /\bhello\b/)
      // In an emulator, links can time out while the nodes start.
      let health: Terminal | undefined
      const isHealthy = async () => {
        health = project.start(`${npx} cluster health`)
        return (await health.ended) === 0
      }
      await until(() => `the cluster is healthy:\n${health?.output}`, isHealthy)
    })
  }

  /** These steps have deadlines, which an emulator on a busy machine misses. */
  timed(): void {
    it('runs the demo without losing a record', () => this.#odradek('demo --seconds 2 --rate 50'))

    it('registers a schema, and decodes records for the console', async () => {
      this.#project().write('order.avsc', SCHEMA)
      await this.#odradek('schema register orders-value order.avsc')
      const { records } = await this.#api.call('records', { topic: 'notes' })
      assert.match(JSON.stringify(records), /hello/)
    })
  }

  libraries(): void {
    /** Stops the program, which must not have logged a warning. */
    const stop = async (program: Terminal) => {
      await program.interrupt()
      assert.doesNotMatch(program.output, /\bwarn\b|error/i)
    }

    it('produces and consumes', async () => {
      const program = this.#program('hello')
      await program.until(/ann: hello/)
      await stop(program)
    })

    it('processes a stream', async () => {
      const program = this.#program('count')
      const hasTotal = async () => {
        const { odradek } = this.#project()
        const reader = this.#project().start(`${odradek} consume totals --from-beginning --exit`)
        return (await reader.ended) === 0 && /\b1 *$/m.test(reader.output)
      }
      await until(() => `the count is written:\n${program.output}`, hasTotal)
      await stop(program)
    })

    it('runs a job', async () => {
      const program = this.#program('jobs')
      await program.until(/mailing ann@example\.com/)
      await stop(program)
    })
  }

  startCluster(): void {
    it('tests against a cluster of its own', async () => {
      const program = this.#program('failover.test')
      assert.equal(await program.ended, 0, program.output)
      assert.match(program.output, /\bpass 1\b/)
    })
  }

  storage(): void {
    it('compacts a topic', async () => {
      await this.#odradek(
        'topic create prices --partitions 1 --config cleanup.policy=compact segment.ms=1',
      )
      for (const record of ['tea old', 'tea new', 'jam last']) {
        await this.#odradek(`produce prices -k ${record}`)
      }
      await until(
        'the old value is gone',
        async () => !/\bold\b/.test(await this.#values('prices')),
      )
      assert.match(await this.#values('prices'), /\bnew\s+last\b/)
    })

    it('deletes the files of expired segments', async () => {
      const firstSegments = () => this.#files(/\/events-0\/0{20}\.log/)
      await this.#odradek('topic create events --partitions 1')
      await this.#odradek('produce events first')
      assert.equal(firstSegments().length, 3)
      await this.#odradek('topic alter events --config retention.ms=1 --yes')
      await until('the segments are gone', () => firstSegments().length === 0)
      assert.doesNotMatch(await this.#values('events'), /first/)
    })

    it('deletes the files of a deleted topic', async () => {
      assert.notDeepEqual(this.#files(/\/prices-0/), [])
      await this.#odradek('topic delete prices --yes')
      await until('the files are gone', () => this.#files(/\/prices-0/).length === 0)
      assert.doesNotMatch(this.#dev!.output, /"level":"(error|fatal)"/)
    })
  }

  restarts(): void {
    it('leaves the running cluster alone when it is started again on other ports', async () => {
      const project = this.#project()
      const settings = () => readFileSync(join(project.folder, '.odradek/node-1.properties'))
      const before = settings()
      const second = project.start(`${project.odradek} dev --port ${project.port + 10}`)
      await second.until(/is already running/)
      assert.equal(await second.ended, 1)
      assert.deepEqual(settings(), before)
    })

    it('continues without a killed node, which the printed command restarts', async () => {
      const project = this.#project()
      await this.#api.call('injectFault', { node: 2, action: 'kill' })
      const [, words] = await this.#dev!.until(/restart it with: npx odradek (.*) *\n/)
      await this.#odradek('produce notes meanwhile')
      const node = project.start(`${project.odradek} ${words}`)
      await node.until(/node\.ready/)
      // The platform's shell passes the same file on, so this node finds its twin.
      await project.start(`${project.npx ?? project.odradek} ${words}`).until(/in use/)
      assert.equal(await node.interrupt(), 0)
      assert.match(node.output, /node\.stopped/)
    })

    it('stops on Ctrl-C, and has its records after a restart', async () => {
      assert.equal(await this.#dev!.interrupt(), 0, this.#dev!.output)
      assert.deepEqual(this.#files(/\/\.lock$/), [], 'each node has stopped cleanly')
      await this.#startDev(this.#project().npx)
      const values = await this.#values('notes')
      for (const value of [/hello/, /meanwhile/]) assert.match(values, value)
    })
  }
}
