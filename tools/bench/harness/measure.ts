/**
 * Reads the server's CPU time and memory, and the machine's steal time, from the operating system.
 * Also provides a calibration loop that measures the machine's current speed.
 */

import { fork } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { crc32c } from '../../../base/crc32c.ts'
import type { LoadJob, LoadResult } from '../clients/load-job.ts'

const TICKS_PER_SECOND = 100
const PAGE_BYTES = 4096

/** Total user and system CPU seconds of the processes. */
export function cpuSecondsOf(pids: readonly number[]): number {
  return pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0)
}

/** The CPU seconds of the main threads of the processes, which run their event loops. */
export function loopSecondsOf(pids: readonly number[]): number {
  const read = (pid: number) => readFileSync(`/proc/${pid}/task/${pid}/schedstat`, 'latin1')
  return pids.reduce((sum, pid) => sum + Number.parseInt(read(pid), 10) / 1e9, 0)
}

/** User and system seconds of a process. */
export const cpuSeconds = (pid: number): number => statSeconds(pid, 11)

/** User and system seconds of the child processes that have ended. */
export const childrenCpuSeconds = (): number => statSeconds(process.pid, 13)

function statSeconds(pid: number, userField: number): number {
  const text = readFileSync(`/proc/${pid}/stat`, 'latin1')
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ')
  return (Number(fields[userField]) + Number(fields[userField + 1])) / TICKS_PER_SECOND
}

export function residentBytes(pid: number): number {
  const pages = readFileSync(`/proc/${pid}/statm`, 'latin1').split(' ')[1]
  return Number(pages) * PAGE_BYTES
}

/** The peak resident set size of the process. */
export function peakResidentBytes(pid: number): number {
  const line = /VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))
  return Number(line?.[1] ?? 0) * 1024
}

/** CPU steal time since boot, summed over all cores. */
export function stealSeconds(): number {
  const fields = readFileSync('/proc/stat', 'latin1').split('\n')[0]!.trim().split(/\s+/)
  return Number(fields[8] ?? 0) / TICKS_PER_SECOND
}

export interface Calibration {
  crcMegabytesPerSecond: number
  echoesPerSecond: number
}

const CALIBRATION_MS = 250

/** Measures CRC-32C throughput on 64 KB buffers, and one-byte round trips over loopback. */
export async function calibrate(): Promise<Calibration> {
  const buffer = Buffer.alloc(65_536, 'calibration')
  let count = 0
  const beganMs = performance.now()
  while (performance.now() - beganMs < CALIBRATION_MS) {
    crc32c(buffer, 0, buffer.length)
    count++
  }
  const crcSeconds = (performance.now() - beganMs) / 1000
  const crcMegabytesPerSecond = (count * buffer.length) / 1e6 / crcSeconds
  return { crcMegabytesPerSecond, echoesPerSecond: await echoesPerSecond() }
}

async function echoesPerSecond(): Promise<number> {
  const server = createServer((socket) => {
    socket.setNoDelay(true).pipe(socket)
  })
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const address = server.address()
  const port = typeof address === 'object' ? (address?.port ?? 0) : 0
  const socket: Socket = connect({ port, host: '127.0.0.1', noDelay: true })
  const beganMs = performance.now()
  let count = 0
  await new Promise<void>((resolve) => {
    socket.on('data', () => {
      count++
      if (performance.now() - beganMs < CALIBRATION_MS) socket.write('x')
      else resolve()
    })
    socket.write('x')
  })
  const seconds = (performance.now() - beganMs) / 1000
  socket.destroy()
  server.close()
  return count / seconds
}

/** The result of one load run, with the resources that the servers used. */
export interface Run extends LoadResult {
  cpuSeconds: number
  loopSeconds: number
  stealSeconds: number
  peakBytes: number
}

const LOAD_LIMIT_MS = 180_000

export async function runLoadProcess(job: LoadJob, pids: readonly number[]): Promise<Run> {
  const child = fork(join(import.meta.dirname, '../clients/load.ts'), {
    execArgv: ['--max-semi-space-size=16'],
  })
  const timer = setTimeout(() => child.kill('SIGKILL'), LOAD_LIMIT_MS)
  let cpuBefore = cpuSecondsOf(pids)
  let loopBefore = loopSecondsOf(pids)
  let stealBefore = stealSeconds()
  try {
    const result = await new Promise<LoadResult>((resolve, reject) => {
      child.on('message', (message: { phase?: string; result?: LoadResult }) => {
        if (message.phase === 'measuring' && job.warmSeconds > 0) {
          cpuBefore = cpuSecondsOf(pids)
          loopBefore = loopSecondsOf(pids)
          stealBefore = stealSeconds()
        }
        if (message.result !== undefined) resolve(message.result)
      })
      child.once('exit', (code) => reject(new Error(`the load generator exited with code ${code}`)))
      child.send(job)
    })
    return {
      ...result,
      cpuSeconds: cpuSecondsOf(pids) - cpuBefore,
      loopSeconds: loopSecondsOf(pids) - loopBefore,
      stealSeconds: stealSeconds() - stealBefore,
      peakBytes: Math.max(...pids.map(peakResidentBytes)),
    }
  } finally {
    clearTimeout(timer)
  }
}

export function spread(values: readonly number[]): { median: number; min: number; max: number } {
  const sorted = [...values].sort((a, b) => a - b)
  const middle = sorted.length >> 1
  const median =
    sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2
  return { median, min: sorted[0]!, max: sorted.at(-1)! }
}
