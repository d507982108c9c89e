/**
 * Helpers for the operations suites: run the CLI and nodes as real processes, and read their HTTP
 * endpoints and CPU usage.
 */

import { spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { freePorts } from '../../base/testing/free-ports.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { runCommand } from './command.ts'

/** The unit of the CPU counters in /proc. */
const TICK_MS = 10
const START_LIMIT_MS = 120_000

export interface Ended {
  readonly code: number | null
  readonly stderr: string
}

/** Returns the settings for a single node on free ports. */
export async function propertiesOf(
  directory: string,
  more: Record<string, string> = {},
): Promise<Record<string, string>> {
  const [kafka, controller, http] = await freePorts(3)
  return {
    'process.roles': 'broker,controller',
    'node.id': '1',
    listeners: `PLAINTEXT://127.0.0.1:${kafka},CONTROLLER://127.0.0.1:${controller}`,
    'controller.listener.names': 'CONTROLLER',
    'log.dirs': directory,
    'http.address': `127.0.0.1:${http}`,
    ...more,
  }
}

export interface StartLimits {
  readonly logLevel?: 'warn' | 'silent'
  /** The file descriptor limit of the process. */
  readonly openFiles?: number
}

/**
 * Runs `odradek start` for a node that is expected to fail, and returns its exit code and stderr.
 * Throws if it does not exit.
 */
export async function failedStart(
  properties: Record<string, string> | string,
  { logLevel = 'silent', openFiles }: StartLimits = {},
): Promise<Ended> {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-operations-'))
  const file = join(directory, 'server.properties')
  const text = typeof properties === 'string' ? properties : linesOf(properties)
  writeFileSync(file, text)
  try {
    return await runMain(['start', file, '--log-level', logLevel], openFiles)
  } finally {
    rmSync(directory, { recursive: true, force: true })
  }
}

export const linesOf = (properties: Record<string, string>): string =>
  Object.entries(properties)
    .map(([name, value]) => `${name}=${value}\n`)
    .join('')

export async function runMain(
  programArguments: readonly string[],
  openFiles?: number,
): Promise<Ended> {
  const command = [process.execPath, PROGRAM, ...programArguments]
  const limited = ['/bin/sh', '-c', `ulimit -n ${openFiles} && exec "$@"`, 'sh', ...command]
  const [file, ...rest] = openFiles === undefined ? command : limited
  const child = spawn(file!, rest, { stdio: ['ignore', 'ignore', 'pipe'] })
  let stderr = ''
  child.stderr.on('data', (chunk: Buffer) => {
    stderr += chunk.toString()
  })
  let isLate = false
  const timer = setTimeout(() => {
    isLate = true
    child.kill('SIGKILL')
  }, START_LIMIT_MS)
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject)
    child.once('close', resolve)
  })
  clearTimeout(timer)
  if (isLate) throw new Error(`the node did not exit: ${stderr}`)
  return { code, stderr }
}

/**
 * Returns the CPU time of a process, which unlike latency does not depend on the machine's load.
 * Falls back to the elapsed time on systems other than Linux.
 */
export function workMs(pid: number): number {
  if (process.platform !== 'linux') return performance.now()
  const text = readFileSync(`/proc/${pid}/stat`, 'utf8')
  const [user, system] = text.slice(text.lastIndexOf(')')).split(' ').slice(12, 14)
  return (Number(user) + Number(system)) * TICK_MS
}

/** Returns the body of one of the node's HTTP endpoints. */
export async function page(httpPort: number, path: string): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${httpPort}${path}`)
  return await response.text()
}

/** Sums the series of a metric that have the given labels. */
export async function metric(httpPort: number, name: string, labels = ''): Promise<number> {
  let sum = 0
  for (const line of (await page(httpPort, '/metrics')).split('\n')) {
    if (!line.startsWith(`${name}{`) && !line.startsWith(`${name} `)) continue
    if (line.includes(labels)) sum += Number(line.slice(line.lastIndexOf(' ') + 1))
  }
  return sum
}

/** Checks whether a controller listener responds to a plaintext HTTP/2 preface. */
export function acceptsPlainPeer(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, host, () => socket.write('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'))
    socket.on('error', () => resolve(false))
    socket.on('close', () => resolve(false))
    // Frame type 4 is SETTINGS.
    socket.on('data', (response: Buffer) => {
      resolve(response.length > 3 && response[0] === 0 && response[3] === 4)
      socket.destroy()
    })
  })
}

/** Returns the failed checks of `odradek doctor` that keep the node of this file from starting. */
export async function complaintsAbout(file: string): Promise<string[]> {
  const { output } = await runCommand(['doctor', file, '-o', 'json', '--timeout', '200'])
  const rows = output.replace(/odradek: \d+ of \d+ checks failed/, '')
  return (JSON.parse(rows) as Record<'check' | 'verdict' | 'says', string>[])
    .filter(({ check, verdict }) => verdict === 'fail' && ['settings', 'security'].includes(check))
    .map(({ says }) => says)
}
