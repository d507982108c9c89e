/** Runs `odradek dev` as a user does, from the bundled program. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { PROGRAM } from '../../../base/testing/program.ts'
import { until } from '../../../base/testing/until.ts'

/** `TEST_PROGRAM` selects the `odradek.cjs` of an installed package. */
const TESTED_PROGRAM = process.env['TEST_PROGRAM'] ?? PROGRAM
/** Below the ports that the system assigns, and away from the default ones. */
const PORTS = { from: 12_000, to: 16_000 }
/** The Kafka port of the first node, for a machine on which only some ports may be used. */
const FIXED_PORT = process.env['TEST_PORT']
const START_ATTEMPTS = 5
const NODE_ROW = /^ +(\d+) +(\d+) +\w+ +(\S+) +(http\S+)/gm

export interface DevNode {
  readonly id: number
  readonly pid: number
  readonly kafka: string
  readonly url: string
}

/** Runs a line that the console has printed, in a shell and with nothing added. */
export async function paste(line: string): Promise<void> {
  const script = `odradek() { "$NODE" "$PROGRAM" "$@"; }; ${line}`
  const env = { NODE: process.execPath, PROGRAM: TESTED_PROGRAM }
  await promisify(execFile)('/bin/sh', ['-c', script], { env })
}

export class DevCluster {
  readonly #folder = mkdtempSync(join(tmpdir(), 'odradek-console-'))
  #child: ChildProcess | undefined
  /** The client properties that `--secure` writes. */
  clientFile: string | undefined
  output = ''
  nodes: readonly DevNode[] = []

  get brokers(): string[] {
    return this.nodes.map(({ kafka }) => kafka)
  }

  /** The super user of a cluster that was started with `--secure`. */
  get credentials(): { username: string; password: string } {
    const properties = readFileSync(this.clientFile!, 'utf8')
    const [, username, password] = /username="(.+)" password="(.+)"/.exec(properties)!
    return { username: username!, password: password! }
  }

  /** Writes a file that is deleted with the cluster, and returns its URL. */
  write(name: string, text: string): string {
    writeFileSync(join(this.#folder, name), text)
    return pathToFileURL(join(this.#folder, name)).href
  }

  async start(...flags: readonly string[]): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const port = FIXED_PORT ?? String(randomInt(PORTS.from, PORTS.to))
      const args = [
        TESTED_PROGRAM,
        'dev',
        '--data',
        join(this.#folder, port),
        '--port',
        port,
        ...flags,
      ]
      const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'pipe'] })
      this.#child = child
      this.output = ''
      const collect = (chunk: Buffer) => {
        this.output += chunk
      }
      child.stdout.on('data', collect)
      child.stderr.on('data', collect)
      const last = flags.includes('--secure') ? /client\.properties/ : /web console: .*\n/
      const isReady = () => this.output.includes('ready in') && last.test(this.output)
      await until(
        () => `odradek dev is ready: ${this.output}`,
        () => isReady() || child.exitCode !== null,
      )
      if (isReady()) break
      if (attempt === START_ATTEMPTS || !this.output.includes('in use'))
        throw new Error(this.output)
    }
    this.clientFile = /\/\S+client\.properties/.exec(this.output)?.[0]
    this.nodes = [...this.output.matchAll(NODE_ROW)].map(([, id, pid, kafka, url]) => {
      return { id: Number(id), pid: Number(pid), kafka: kafka!, url: `${url}/` }
    })
  }

  /** Runs an `odradek` command against the cluster, and returns its output. */
  async run(words: readonly string[], input = ''): Promise<string> {
    const security = this.clientFile === undefined ? [] : ['--command-config', this.clientFile]
    const args = [TESTED_PROGRAM, ...words, '-b', this.brokers.join(','), ...security]
    const running = promisify(execFile)(process.execPath, args)
    running.child.stdin!.end(input)
    return (await running).stdout
  }

  async stop(): Promise<void> {
    const child = this.#child
    if (child !== undefined && child.exitCode === null && child.signalCode === null) {
      child.kill('SIGTERM')
      await once(child, 'close')
    }
    rmSync(this.#folder, { recursive: true, force: true })
  }
}
