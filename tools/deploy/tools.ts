/** Finds and runs the external programs that the checks need. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { get } from 'node:http'
import { connect, createServer } from 'node:net'
import { delimiter, join } from 'node:path'
import { pipeline } from 'node:stream'
import { Skip } from './report.ts'

/** The repository root. */
export const ROOT = join(import.meta.dirname, '../../')
/** The directory of `lab/lab.sh`, in which .ci/tools also installs programs. */
export const LAB = process.env['LAB'] ?? '/var/tmp/odradek-lab'
/** Directories of administration tools that may be missing from PATH. */
const MORE_FOLDERS = ['/usr/sbin', '/sbin', '/usr/local/bin', join(LAB, 'tools/bin')]
const LIMIT_MS = 600_000
const ASK_MS = 2000
const SAID_LINES = 12

export interface RunOptions {
  readonly cwd?: string
  readonly env?: NodeJS.ProcessEnv
  readonly input?: string
  readonly limitMs?: number
}

export interface Output {
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

export function find(command: string): string | undefined {
  const folders = [...(process.env['PATH'] ?? '').split(delimiter), ...MORE_FOLDERS]
  return folders.map((folder) => join(folder, command)).find((path) => existsSync(path))
}

/** Finds a program. Throws Skip if it is not installed. */
export function need(command: string, why = 'is not installed'): string {
  const path = find(command)
  if (path === undefined) throw new Skip(`${command} ${why}`)
  return path
}

/** Runs a program to completion. The code is 127 if it failed to start, and 124 on timeout. */
export function run(
  command: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<Output> {
  const child = spawn(command, args, {
    cwd: options.cwd ?? ROOT,
    env: { ...process.env, ...options.env },
    stdio: ['pipe', 'pipe', 'pipe'],
  })
  const stdout: Buffer[] = []
  const stderr: Buffer[] = []
  child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk))
  child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk))
  child.stdin.on('error', () => undefined) // the program closed stdin; rely on its exit code
  child.stdin.end(options.input ?? '')
  return new Promise((resolve) => {
    let late = false
    const timer = setTimeout(() => {
      late = true
      child.kill('SIGKILL')
    }, options.limitMs ?? LIMIT_MS)
    const end = (code: number) => {
      clearTimeout(timer)
      resolve({ code, stdout: `${Buffer.concat(stdout)}`, stderr: `${Buffer.concat(stderr)}` })
    }
    child.once('error', () => end(127))
    child.once('close', (code) => end(late ? 124 : (code ?? 1)))
  })
}

/** Returns the standard output. On a non-zero exit code, throws with the end of the output. */
export async function must(
  command: string,
  args: readonly string[],
  options: RunOptions = {},
): Promise<string> {
  const { code, stdout, stderr } = await run(command, args, options)
  if (code === 0) return stdout
  const output = `${stdout}\n${stderr}`.trim().split('\n').slice(-SAID_LINES).join('\n')
  throw new Error(`${command} ${args.join(' ').slice(0, 200)} exited with ${code}:\n${output}`)
}

/** Checks that a URL returns 200. This avoids `fetch`, which does not keep the process alive. */
export function isOk(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    const request = get(url, { agent: false, timeout: ASK_MS }, (response) => {
      response.resume()
      resolve(response.statusCode === 200)
    })
    request.on('timeout', () => request.destroy())
    request.on('error', () => resolve(false)) // not listening yet
  })
}

/** Forwards a loopback port to `port` on each host while `work` runs. */
export async function withForwardedPorts(
  hosts: readonly string[],
  port: number,
  work: (ports: number[]) => Promise<void>,
): Promise<void> {
  const servers = hosts.map((host) =>
    createServer((socket) => {
      pipeline(socket.unref(), connect(port, host).unref(), socket, () => {})
    }).listen(0, '127.0.0.1'),
  )
  try {
    await Promise.all(servers.map((server) => once(server, 'listening')))
    await work(servers.map((server) => (server.address() as { port: number }).port))
  } finally {
    for (const server of servers) server.close()
  }
}
