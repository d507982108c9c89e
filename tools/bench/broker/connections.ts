/**
 * Measures the memory and CPU that a node spends on idle connections, with and without TLS. Each
 * connection sends one request first.
 */
import { readFileSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { connect as connectByTls, createSecureContext } from 'node:tls'
import { forEachConcurrently } from '../../../base/concurrency.ts'
import { metadataFrame } from '../../rig/frames.ts'
import { prepareServer, sleep } from '../../rig/processes.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSeconds, residentBytes } from '../harness/measure.ts'
import { startSecured } from '../harness/tls-server.ts'

const COUNT = 5000
const TLS_COUNT = 10_000
const SETTLE_MS = 3000
/** Maximum number of concurrent handshakes. */
const CONCURRENCY = 8

/** Waits for the connection, sends one request and leaves the connection open. */
async function use(socket: Socket, connectEvent: string): Promise<Socket> {
  return await new Promise((resolve, reject) => {
    socket.once(connectEvent, () => socket.write(metadataFrame('none')))
    socket.once('data', () => resolve(socket))
    socket.once('error', reject)
  })
}

export async function connectionsBenchmark({
  target,
  seconds,
}: BenchmarkContext): Promise<Results> {
  const server = await prepareServer(target.options)
  try {
    await server.start()
    const port = server.ports.kafka
    const open = () => use(connect({ port, host: '127.0.0.1' }), 'connect')
    return await idle({ pid: server.pid, seconds, count: COUNT, open })
  } finally {
    await server.remove()
  }
}

export async function tlsConnectionsBenchmark({
  target,
  seconds,
}: BenchmarkContext): Promise<Results> {
  const { pid, port, authority, remove } = await startSecured(target.options)
  try {
    const secureContext = createSecureContext({ ca: readFileSync(authority) })
    const open = () =>
      use(connectByTls({ port, host: '127.0.0.1', secureContext }), 'secureConnect')
    return await idle({ pid, seconds, count: TLS_COUNT, open })
  } finally {
    await remove()
  }
}

async function idle(options: {
  pid: number
  seconds: number
  count: number
  open: () => Promise<Socket>
}): Promise<Results> {
  const { pid, seconds, count, open } = options
  const sockets: Socket[] = []
  try {
    await sleep(SETTLE_MS)
    const before = residentBytes(pid)
    await forEachConcurrently(Array(count).keys(), CONCURRENCY, async () => {
      sockets.push(await open())
    })
    await sleep(SETTLE_MS)
    const bytes = residentBytes(pid) - before
    const cpuBefore = cpuSeconds(pid)
    await sleep(seconds * 2000)
    const percent = ((cpuSeconds(pid) - cpuBefore) / (seconds * 2)) * 100
    return {
      'KB each': bytes / count / 1024,
      'memory MB': (before + bytes) / 1e6,
      'CPU %': percent,
    }
  } finally {
    for (const socket of sockets) socket.destroy()
  }
}
