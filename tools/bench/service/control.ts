/**
 * The control of the steady service: the same records, rate and linger time, sent to three bare
 * Node.js processes (bare-node.ts). It shows how much of the service's latency is the machine's.
 */
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { freePorts } from '../../../base/testing/free-ports.ts'
import { until } from '../../../base/testing/until.ts'
import { sleep, temporaryDirectory } from '../../rig/processes.ts'
import { type BenchmarkContext, labeled, type Results } from '../harness/benchmark.ts'
import { stepEnvironmentOf, stepsBetween } from '../harness/steps.ts'
import { batchOf, dueTimesOf, Kind, onFrames } from './bare-frames.ts'
import { RECORDS_PER_SECOND, SERVICE, SERVICE_SECONDS } from './steady-service.ts'

const WARM_UP_SECONDS = 10

function percentilesOf(latenciesMs: readonly number[]): Results {
  const sorted = Float64Array.from(latenciesMs).sort()
  const at = (share: number) => sorted[Math.floor(share * (sorted.length - 1))]!
  return { 'p50 ms': at(0.5), 'p99 ms': at(0.99), 'p99.9 ms': at(0.999), 'max ms': at(1) }
}

/** Returns a function that adds a record to the connection's batch, which lingers. */
function producerOf(socket: Socket): (dueMs: number) => void {
  const batch: number[] = []
  const flush = () => socket.write(batchOf(batch.splice(0)))
  return (dueMs) => {
    if (batch.push(dueMs) === 1) setTimeout(flush, SERVICE.lingerMs)
  }
}

async function serve(ports: readonly number[], seconds: number): Promise<Results> {
  const echoed: number[] = []
  const synced: number[] = []
  const sockets = Array.from({ length: SERVICE.producers }, () => ports)
    .flat()
    .map((port) => connect({ port, host: '127.0.0.1', noDelay: true }))
  for (const socket of sockets) {
    onFrames(socket, (frame, kind) => {
      const latenciesMs = kind === Kind.synced ? synced : echoed
      for (const dueMs of dueTimesOf(frame)) latenciesMs.push(performance.now() - dueMs)
    })
  }
  const producers = sockets.map(producerOf)
  const count = RECORDS_PER_SECOND * seconds
  const startMs = performance.now()
  for (let sent = 0; sent < count; sent++) {
    const dueMs = startMs + (1000 * sent) / RECORDS_PER_SECOND
    while (performance.now() < dueMs) await sleep(1)
    producers[Math.floor(Math.random() * producers.length)]!(dueMs)
  }
  try {
    await until('all records have arrived', () => synced.length === count)
  } finally {
    for (const socket of sockets) socket.destroy()
  }
  return {
    ...labeled('echoed', percentilesOf(echoed)),
    ...labeled('replicated and fsynced', percentilesOf(synced)),
  }
}

/** Returns no results for a peer, because the control involves neither system. */
export async function controlBenchmark({ target, isShort }: BenchmarkContext): Promise<Results> {
  const { peer, program, node = process.execPath } = target.options
  if (peer !== 'odradek' || program !== undefined) return {}
  const ports = await freePorts(3)
  const directories = ports.map(() => temporaryDirectory('control'))
  const children = directories.map((directory, at) => {
    const ownFirst = [...ports.slice(at), ...ports.slice(0, at)].map(String)
    return fork(new URL('./bare-node.ts', import.meta.url), [join(directory, 'log'), ...ownFirst], {
      execPath: node,
      env: { ...process.env, ...stepEnvironmentOf(directory) },
    })
  })
  try {
    const signal = AbortSignal.timeout(60_000)
    await Promise.all(children.map((child) => once(child, 'message', { signal })))
    await serve(ports, isShort ? 1 : WARM_UP_SECONDS)
    const fromMs = Date.now()
    const results = await serve(ports, isShort ? 1 : SERVICE_SECONDS)
    return { ...results, ...stepsBetween(directories, fromMs) }
  } finally {
    for (const child of children) child.kill()
    for (const directory of directories) rmSync(directory, { recursive: true, force: true })
  }
}
