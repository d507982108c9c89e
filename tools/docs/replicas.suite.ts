/**
 * A long-running program of the manual runs as several replicas, which start and die under any
 * names. After an outage of any length, each replica either resumes or exits with an error.
 * A transactional ID must therefore not come from a host name or a port, which replicas can share.
 *
 * The programs run as printed and at the same time. Those of one page share a node, because the
 * pages use the same topic names for different things.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePort } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { type Client, connect } from '../../libraries/client/client.ts'
import { must, ROOT } from '../deploy/tools.ts'
import { Postgres } from '../rig/postgres.ts'
import { sleep } from '../rig/processes.ts'
import { ServerGroup } from '../rig/server-group.ts'
import { orSkip } from '../rig/toolchains.ts'
import { blockOf, printedExamples } from './examples.ts'
import { PROBES, type Probe, type Surroundings } from './probes.ts'
import { Program, type Project, runCommands, scriptOf } from './program.ts'

/** Longer than the client's delivery timeout, and than every other default timeout. */
const OUTAGE_MS = 150_000
const WAIT = { timeoutMs: 240_000, intervalMs: 2000 }
const POSTGRES = 'docs/build/postgres.md'
const STREAMS = 'docs/build/streams.md'
const EXAMPLES = printedExamples().filter(({ file }) => file in PROBES)
const NODE_SETTINGS = { 'num.partitions': '3' }
/** Once a file names a process, freezes it at the program's next event on a diagnostics channel. */
const TRIPWIRE = `
  import { subscribe } from 'node:diagnostics_channel'
  import { existsSync, readFileSync, rmSync } from 'node:fs'
  const file = process.argv[1] + '.pid'
  subscribe(process.env.CHANNEL, () => {
    if (!existsSync(file)) return
    const pid = readFileSync(file, 'utf8')
    rmSync(file)
    process.kill(Number(pid), 'SIGSTOP')
    console.log('tripped')
  })`

type Replica = Program & { readonly port: number }

/** The replicas of one program. They have the same host name, environment and cache directory. */
class Deployment implements Surroundings {
  readonly file: string
  readonly probe: Probe
  readonly client: Client
  readonly db: Postgres
  readonly cluster: ServerGroup
  readonly all: Replica[] = []
  /** The first failure, after which the program takes no further part. */
  failure: unknown
  readonly #project: Project
  #serving: Replica | undefined
  #givenCount = 0

  constructor(file: string, project: Project, cluster: ServerGroup, client: Client, db: Postgres) {
    this.file = file
    this.probe = PROBES[file]!
    this.#project = project
    this.cluster = cluster
    this.client = client
    this.db = db
    writeFileSync(this.#path, scriptOf(file, cluster.bootstrap))
  }

  get #path(): string {
    return join(this.#project.cwd, `${this.file}.mjs`)
  }

  get running(): Replica[] {
    return this.all.filter(({ isRunning }) => isRunning)
  }

  readonly output = () => this.all.map(({ stdout }) => stdout).join('')
  readonly port = () => (this.#serving ?? this.running[0]!).port

  async start(): Promise<Replica> {
    // Only a program that is queried needs a port that differs from the other replicas'.
    const port = this.file === 'analytics.mts' ? await freePort() : 0
    const CHANNEL = this.probe.beforeCommit ?? 'none'
    const env = { ...this.#project.env, PORT: `${port}`, CHANNEL }
    const command = [process.execPath, '--import', './tripwire.mjs', this.#path]
    this.all.push(Object.assign(new Program({ ...this.#project, env }, command), { port }))
    return this.all.at(-1)!
  }

  async give(count: number): Promise<void> {
    for (let left = count; left > 0; left--) await this.probe.give(this, this.#givenCount++)
  }

  /** Gives more work, and waits for the results of all work so far. */
  async work(supervise: () => Promise<void> | void): Promise<void> {
    await this.give(4)
    let counts: unknown[] = []
    const isDone = async () => {
      await supervise()
      counts = []
      for (let id = this.#givenCount - 1; id >= 0; id--) {
        // A topic may not exist yet, and a service may not listen yet.
        const count = await (async () => this.probe.count(this, id))().catch(String)
        counts.unshift(count)
        if (typeof count !== 'number' || count === 0) return false
        assert.ok(count === 1 || !this.probe.isExact, `input ${id} took effect ${count} times`)
      }
      return true
    }
    await until(() => `${this.file} has results for its last inputs: ${counts}`, isDone, WAIT)
  }

  /** Fails if a replica ends by itself. */
  workWith(replicas: readonly Replica[]): Promise<void> {
    return this.work(() => {
      for (const { isRunning, stderr } of replicas) assert.ok(isRunning, stderr)
    })
  }

  /** Freezes the other replicas, which would hide that this one has stopped working. */
  async workAlone(replica: Replica): Promise<void> {
    for (const one of this.running) one.signal(one === replica ? 'SIGCONT' : 'SIGSTOP')
    this.#serving = replica
    await this.work(async () => {
      if (this.#serving!.isRunning) return
      assertFailed(this.#serving!)
      this.#serving = await this.start()
    })
    await this.#serving[Symbol.asyncDispose]()
  }

  /** Freezes the node between the last write of a transaction and its commit. */
  async freezeNodeInCommit(): Promise<void> {
    writeFileSync(`${this.#path}.pid`, `${this.cluster.nodes[0]!.pid}`)
    await this.give(1)
    await until('the node is frozen', () => this.output().includes('tripped'))
  }
}

function assertFailed({ exitCode, stderr }: Program): void {
  assert.ok(exitCode, `a replica ended without an error: ${stderr}`)
  assert.match(stderr, /Error/)
}

describe("the manual's long-running programs", function () {
  this.timeout(1_700_000)
  let cwd: string
  let db: Postgres
  const clusters: ServerGroup[] = []
  const clients: Client[] = []
  const deployments: Deployment[] = []

  const withEach = (step: (one: Deployment) => Promise<unknown>) =>
    Promise.all(
      deployments.map(async (one) => {
        if (one.failure !== undefined) return
        await step(one).catch((error: unknown) => Object.assign(one, { failure: error }))
      }),
    )

  async function deploy(page: string, project: Project): Promise<void> {
    const options = { peer: 'odradek', count: 1, properties: NODE_SETTINGS } as const
    const cluster = await ServerGroup.start(options)
    clusters.push(cluster)
    const client = await connect({ brokers: cluster.bootstrap, handleSignals: false })
    clients.push(client)
    if (page === POSTGRES || page === STREAMS)
      await runCommands(blockOf(page, 'sh'), cluster.bootstrap, cwd)
    // The pages create these topics in a sentence, or in a program that the reader starts first.
    const topics = ['orders', 'payments', 'greetings']
    await client.admin.createTopics(topics, { ifNotExists: true })
    for (const { file } of EXAMPLES.filter((one) => one.page === page))
      deployments.push(new Deployment(file, project, cluster, client, db))
  }

  async function comeAndGo(one: Deployment): Promise<void> {
    const [first, second] = [await one.start(), await one.start()]
    await one.workWith([first, second])
    const third = await one.start()
    await one.workWith([first, second, third])
    await third[Symbol.asyncDispose]()
    first.signal('SIGTERM')
    await one.workWith([second, await one.start()])
    await until('SIGTERM has ended a replica', () => !first.isRunning)
  }

  async function outage(): Promise<void> {
    await withEach(async (one) => one.probe.beforeCommit ?? one.give(1))
    await withEach(async (one) => one.probe.beforeCommit && one.freezeNodeInCommit())
    await Promise.all(clusters.map(({ nodes }) => nodes[0]!.kill()))
    const before = new Map(deployments.map((one) => [one, one.running]))
    await withEach(async (one) => before.get(one)!.push(await one.start()))
    await sleep(OUTAGE_MS)
    for (const cluster of clusters) await cluster.start()
    await withEach(async (one) => {
      for (const replica of before.get(one)!) await one.workAlone(replica)
    })
  }

  before(async function () {
    db = await orSkip(this, Postgres.create())
    const pooled = await orSkip(this, db.startPooler())
    await db.query(blockOf(POSTGRES, 'sql'))
    cwd = mkdtempSync(join(tmpdir(), 'odradek-replicas-'))
    const tarball = await must('npm', ['pack', ROOT, '--ignore-scripts', '--silent'], { cwd })
    const packages = [`./${tarball.trim()}`, ...new Set(EXAMPLES.flatMap((one) => one.packages))]
    // `npm test` passes on the repository's engine-strict, which a reader's project does not have.
    const flags = ['--prefix', cwd, '--prefer-offline', '--no-engine-strict', '--no-audit']
    await must('npm', ['install', ...flags, ...packages], { cwd })
    writeFileSync(join(cwd, 'tripwire.mjs'), TRIPWIRE)
    const env = { ...pooled, XDG_CACHE_HOME: join(cwd, 'cache') }
    for (const page of new Set(EXAMPLES.map((one) => one.page))) await deploy(page, { cwd, env })
    await withEach(comeAndGo)
    await outage()
  })
  after(async () => {
    for (const one of deployments.flatMap(({ all }) => all)) await one[Symbol.asyncDispose]()
    await Promise.all(clients.map((client) => client.close()))
    await Promise.all([db?.[Symbol.asyncDispose](), ...clusters.map((one) => one.remove())])
    if (cwd !== undefined) rmSync(cwd, { recursive: true, force: true })
  })

  for (const { page, file } of EXAMPLES) {
    it(`${page}: ${file} runs as replicas, and resumes or fails after an outage`, () => {
      const { failure, all } = deployments.find((one) => one.file === file)!
      if (failure === undefined) return
      for (const { exitCode, stderr } of all)
        process.stderr.write(`A replica (exit code ${exitCode}):\n${stderr.slice(-1500)}\n`)
      throw failure
    })
  }
})
