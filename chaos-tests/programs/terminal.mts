/**
 * Lets a case do what a user does in a terminal. This module runs with every release, so it uses
 * only public commands. The runner kills the processes that a case leaves behind.
 */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'

const require = createRequire(import.meta.url)
const MANIFEST = require.resolve('odradek/package.json')
export const ODRADEK: string = join(MANIFEST, '..', require(MANIFEST).bin.odradek)
const TIMEOUT_MS = 120_000

/** A Node.js process in the background, which does not keep the case alive. */
export class Program {
  stdout = ''
  /** The exit code or signal, once the process has ended. */
  status: number | string | undefined
  readonly #child: ChildProcessWithoutNullStreams

  constructor(args: readonly string[], input = '') {
    const child = spawn(process.execPath, args)
    this.#child = child
    child.stdout.setEncoding('utf8').on('data', (chunk: string) => {
      this.stdout += chunk
    })
    child.stderr.on('data', (chunk: Buffer) => process.stderr.write(chunk))
    child.once('close', (code, signal) => {
      this.status = code ?? signal!
    })
    child.stdin.on('error', () => {}).end(input)
    for (const handle of [child, child.stdout as Socket, child.stderr as Socket]) handle.unref()
  }

  /** Waits until the output matches, and returns the matching text. */
  async printed(pattern: RegExp): Promise<string> {
    await until(`the output matches ${pattern}`, () => {
      return pattern.test(this.stdout) || this.status !== undefined
    })
    return pattern.exec(this.stdout)?.[0] ?? this.#fail()
  }

  async ended(): Promise<number | string> {
    await until(`${this.#child.spawnargs.join(' ')} ends`, () => this.status !== undefined)
    return this.status!
  }

  /** Waits for exit code 0, and returns the output. */
  async output(): Promise<string> {
    return (await this.ended()) === 0 ? this.stdout.trimEnd() : this.#fail()
  }

  /** Presses Ctrl-C. Throws if the program has already ended. */
  interrupt(): Promise<number | string> {
    if (this.status !== undefined) this.#fail()
    this.#child.kill('SIGINT')
    return this.ended()
  }

  #fail(): never {
    throw new Error(`${this.#child.spawnargs.join(' ')} ended with ${this.status}\n${this.stdout}`)
  }
}

export async function until(what: string, isTrue: () => boolean | Promise<boolean>): Promise<void> {
  const deadlineMs = performance.now() + TIMEOUT_MS
  while (!(await isTrue())) {
    if (performance.now() > deadlineMs) throw new Error(`Timed out waiting until ${what}`)
    await sleep(20)
  }
}

/** Returns the path of a file of the running case. */
export const caseFile = (name: string): string => join(process.argv[1]!, '..', name)

/** Starts another program of the running case. */
export const start = (file: string, ...args: readonly string[]): Program =>
  new Program([caseFile(file.replace(/ts$/, 'js')), ...args])

/** Starts an `odradek` command for the cluster in `BROKERS`. A string is split at spaces. */
export function command(line: string | readonly string[], input?: string): Program {
  const args = typeof line === 'string' ? line.split(' ') : line
  return new Program([ODRADEK, ...args, '-b', process.env['BROKERS']!], input)
}

/** Runs an `odradek` command, which must succeed, and returns its output. */
export const odradek = (line: string | readonly string[], input?: string): Promise<string> =>
  command(line, input).output()

/** Waits for `count` committed records, and returns all records as sorted lines of key and value. */
export async function records(topic: string, count: number): Promise<string> {
  const line = `consume ${topic} --from-beginning --exit --isolation-level read_committed -o json`
  let lines: string[] = []
  await until(`${topic} has ${count} records`, async () => {
    // The command fails until the topic exists.
    lines = (await odradek(line).catch(() => '')).split('\n').filter(Boolean)
    return lines.length >= count || sleep(300, false)
  })
  const pairs = lines.map((text) => JSON.parse(text)).map(({ key, value }) => `${key} ${value}`)
  return pairs.sort().join('\n')
}

/** Starts a node with `odradek start`, sets `BROKERS`, and returns the URL of its HTTP port. */
export async function startNode(...settings: readonly string[]): Promise<string> {
  const [kafka, http] = await freeAddresses(2)
  const own = ['node.id=1', `listeners=PLAINTEXT://${kafka}`, `http.address=${http}`]
  writeFileSync('node.properties', [...own, 'log.dirs=data', ...settings].join('\n'))
  const node = new Program([ODRADEK, 'start', 'node.properties'])
  await until('the node is ready', async () => {
    if (node.status !== undefined) throw new Error(`The node has ended:\n${node.stdout}`)
    const response = await fetch(`http://${http}/readyz`).catch(() => undefined)
    await response?.text()
    return response?.ok === true
  })
  process.env['BROKERS'] = kafka
  return `http://${http}`
}

async function freeAddresses(count: number): Promise<string[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'))
  await Promise.all(servers.map((server) => once(server, 'listening')))
  const ports = servers.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(servers.map((server) => once(server.close(), 'close')))
  return ports.map((port) => `127.0.0.1:${port}`)
}
