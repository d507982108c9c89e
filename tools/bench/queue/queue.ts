/**
 * Compares `odradek/queue` on one node with BullMQ on a Redis that fsyncs every write. Each side
 * gets a backlog of empty jobs, which one worker process completes with a concurrency of 100.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../base/testing/free-ports.ts'
import { prepareServer, temporaryDirectory } from '../../rig/processes.ts'
import { prepareBullMq, run } from '../../rig/toolchains.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'

const PROGRAM = fileURLToPath(new URL('queue-program.js', import.meta.url))
/** The size of the backlog for each second of `--seconds`. */
const JOBS_PER_SECOND = 15_000

export async function queueBenchmark({ target, seconds }: BenchmarkContext): Promise<Results> {
  const jobs = Math.ceil(seconds * JOBS_PER_SECOND)
  const bullMq = await prepareBullMq()
  const server = await prepareServer(target.options)
  let ours: number
  try {
    await server.start()
    ours = await measure('odradek', server.bootstrap, jobs)
  } finally {
    await server.remove()
  }
  const theirs = await withRedis((port) => measure('bullmq', `${port}`, jobs, bullMq))
  return { 'jobs/s': ours, 'BullMQ jobs/s': theirs, ratio: ours / theirs }
}

async function measure(library: string, address: string, jobs: number, packages = '') {
  const args = [PROGRAM, library, address, `${jobs}`, packages]
  const { code, stdout, stderr } = await run(process.execPath, args)
  if (code !== 0) throw new Error(`the ${library} program failed: ${stderr}`)
  return Number(stdout)
}

async function withRedis<T>(use: (port: number) => Promise<T>): Promise<T> {
  const [port] = await freePorts(1)
  const directory = temporaryDirectory('redis')
  const settings = {
    port,
    bind: '127.0.0.1',
    dir: directory,
    save: '',
    appendonly: 'yes',
    appendfsync: 'always',
  }
  const flags = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, `${value}`])
  const redis = spawn('redis-server', flags, { stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(redis, 'exit')
  try {
    for await (const line of createInterface(redis.stdout)) {
      if (!line.includes('Ready to accept connections')) continue
      redis.stdout.resume()
      return await use(port!)
    }
    throw new Error('Redis exited during startup')
  } finally {
    redis.kill('SIGKILL')
    await exited
    rmSync(directory, { recursive: true, force: true })
  }
}
