/** Runs three nodes from the text of the manual. Only hosts, ports and directories are replaced. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { get } from 'node:https'
import { join } from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { freePorts } from '../../base/testing/free-ports.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { connect } from '../../libraries/client/client.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'

const SECURITY = 'docs/operate/security.md'
const IDS = [1, 2, 3]
const PORTS = [9092, 9093, 9644, 8081]
export const PASSWORD = 'CHANGE-ME'

/** Returns the first code block of a page that contains `text`. */
export function blockOf(page: string, text: string): string {
  const parts = readFileSync(new URL(`../../${page}`, import.meta.url), 'utf8').split(/```.*\n/)
  const block = parts.find((part, at) => at % 2 === 1 && part.includes(text))
  assert.ok(block, `${page} has a block with ${text}`)
  return block
}

/** The settings of a cluster with TLS, users, ACLs, HTTPS, a registry and backups. */
export const sharedRecipe = (): string =>
  [
    blockOf(SECURITY, 'node.id=1'),
    blockOf('docs/operate/authorization.md', 'super.users'),
    blockOf('docs/operate/http-access.md', 'http.address=:9644'),
    blockOf('docs/operate/schema-registry.md', 'schema.registry.address'),
    'secrets.key.file=secrets.key',
    'rsm.config.storage.root=store',
    // These only shorten the test.
    'log.retention.check.interval.ms=500',
    'log.initial.task.delay.ms=0',
    'group.initial.rebalance.delay.ms=0',
    'offsets.topic.num.partitions=2',
    'transaction.state.log.num.partitions=2',
    'share.coordinator.state.topic.num.partitions=2',
  ].join('\n')

export class GuideCluster {
  readonly directory = temporaryDirectory('teams')
  /** The output of all nodes. */
  log = ''
  readonly #recipe: string
  readonly #nodes = new Map<number, ChildProcess>()
  #ports: number[] = []

  constructor(recipe: string) {
    this.#recipe = recipe
  }

  get #isSecured(): boolean {
    return this.#recipe.includes('SASL_SSL')
  }

  get brokers(): string {
    return IDS.map((id) => `localhost:${this.#portOf(id, 9092)}`).join()
  }

  urlOf(port: 9644 | 8081): string {
    return `https://localhost:${this.#portOf(1, port)}`
  }

  async start(): Promise<void> {
    this.#ports = await freePorts(IDS.length * PORTS.length)
    const certs = blockOf(SECURITY, 'odradek certs').replace(/kafka-\d\.example\.com/g, 'localhost')
    const words = certs.trim().split(' ').slice(1)
    execFileSync(process.execPath, [PROGRAM, ...words], { cwd: this.directory, stdio: 'pipe' })
    this.write('secrets.key', randomBytes(32).toString('base64'))
    mkdirSync(join(this.directory, 'store'))
    for (const id of IDS) this.launch(id)
    await this.admin('cluster health --exit-when-healthy')
  }

  launch(id: number, program = PROGRAM): void {
    const text = `http.address=:9644\n${this.#recipe}`
      .replace('node.id=1', `node.id=${id}`)
      .replace('node-1.pem', `node-${id}.pem`)
      .replace(/log\.dirs=.*/, `log.dirs=data-${id}`)
      .replace(/(?:(\d)@)?[\w.-]*:(\d{4})\b/g, (_, voter, port) => {
        const address = `localhost:${this.#portOf(Number(voter ?? id), Number(port))}`
        return voter ? `${voter}@${address}` : address
      })
    const file = this.write(`node-${id}.properties`, text)
    const node = spawn(process.execPath, [program, 'start', file], { cwd: this.directory })
    for (const stream of [node.stdout, node.stderr]) {
      stream.on('data', (chunk) => {
        this.log += chunk
      })
    }
    this.#nodes.set(id, node)
  }

  async kill(id: number): Promise<void> {
    const node = this.#nodes.get(id)
    if (node?.kill('SIGKILL')) await once(node, 'close')
  }

  /** Writes a file into the cluster's directory, and returns its path. */
  write(name: string, text: string): string {
    writeFileSync(join(this.directory, name), text, { mode: 0o600 })
    return join(this.directory, name)
  }

  clientFileOf(user: string): string {
    const text = blockOf(SECURITY, 'sasl.jaas.config')
      .replace('"admin"', `"${user}"`)
      .replace('certificates/', `${this.directory}/certificates/`)
    return this.write(`${user}.properties`, this.#isSecured ? text : '')
  }

  optionsOf(user: string) {
    const tls = { ca: readFileSync(join(this.directory, 'certificates/ca.pem')) }
    const security = this.#isSecured && { tls, sasl: { user, password: PASSWORD } }
    return { brokers: this.brokers, ...security, log() {} }
  }

  connect(user: string) {
    return connect(this.optionsOf(user))
  }

  run(user: string, line: string | readonly string[]) {
    return runCommand(typeof line === 'string' ? line.split(' ') : line, {
      ODRADEK_BOOTSTRAP: this.brokers,
      ODRADEK_COMMAND_CONFIG: this.clientFileOf(user),
      SCHEMA_REGISTRY_URL: this.urlOf(8081),
    })
  }

  /** Runs a command that must succeed, and returns its output. */
  async admin(line: string | readonly string[]): Promise<string> {
    const { code, output } = await this.run('admin', line)
    assert.equal(code, 0, `${line}: ${output}`)
    return output
  }

  /** Waits until every node has applied the changes that are committed now, such as new ACLs. */
  async untilApplied(): Promise<void> {
    const goal = Math.max(...(await this.#gauges('odradek_raft_commit_index')))
    await until(`all nodes have applied offset ${goal}`, async () =>
      (await this.#gauges('odradek_raft_applied_index')).every((offset) => offset >= goal),
    )
  }

  #gauges(name: string): Promise<number[]> {
    const ca = readFileSync(join(this.directory, 'certificates/ca.pem'))
    const options = { ca, auth: `admin:${PASSWORD}`, agent: false }
    return Promise.all(
      IDS.map(async (id) => {
        const request = get(`https://localhost:${this.#portOf(id, 9644)}/metrics`, options)
        const [response] = await once(request, 'response')
        return Number(new RegExp(`^${name}\\S* (\\d+)`, 'm').exec(await textOf(response))![1])
      }),
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(IDS.map((id) => this.kill(id)))
    rmSync(this.directory, { recursive: true, force: true })
  }

  #portOf(id: number, printed: number): number {
    return this.#ports[(id - 1) * PORTS.length + PORTS.indexOf(printed)]!
  }
}
