/**
 * The load generator, which runs as a child process. It writes prebuilt frames to raw sockets and
 * decodes only error codes and lengths. It receives a job and returns the result over IPC.
 * Responses on a connection arrive in request order, so a queue of send times is enough to compute
 * latencies.
 */
import type { Socket } from 'node:net'
import { CORRELATION_POSITION, produceError, produceFrame } from '../../rig/frames.ts'
import { Consumer } from './consumer.ts'
import type { LoadJob, LoadResult } from './load-job.ts'
import { socketFor } from './load-socket.ts'
import { sampleBatch } from './sample-batches.ts'

const HEAD_BYTES = 256
const SAMPLES_MAX = 4_000_000

/** The prebuilt request for one partition. */
interface Target {
  frame: Buffer
  offset: number
  batchBytes: number
}

class Load {
  readonly job: LoadJob
  readonly targets: Target[]
  readonly samples = new Float64Array(SAMPLES_MAX)
  sampleCount = 0
  requests = 0
  bytes = 0
  isMeasuring = false
  isStopping = false
  error: string | undefined
  remaining = 0
  lastResponseMs = 0
  readonly ended: Promise<void>
  #end: () => void = () => {}

  constructor(job: LoadJob) {
    this.job = job
    this.targets = buildTargets(job)
    this.ended = new Promise((resolve) => {
      this.#end = resolve
    })
  }

  record(latencyMs: number, bytes: number): void {
    if (!this.isMeasuring) return
    this.requests++
    this.bytes += bytes
    if (this.sampleCount < SAMPLES_MAX) this.samples[this.sampleCount++] = latencyMs
  }

  fail(reason: string): void {
    this.error ??= reason
    this.#end()
  }

  stop(): void {
    this.isStopping = true
    this.#end()
  }

  /** Called in an `isOnce` job when a partition reaches its last offset. */
  partitionDone(): void {
    this.remaining--
    if (this.remaining === 0) this.stop()
  }
}

function buildTargets(job: LoadJob): Target[] {
  const batch = sampleBatch(job)
  return Array.from({ length: job.partitions }, (_, partition) => {
    const frame = produceFrame(job.topic, partition, batch, job.acks)
    return { frame, offset: job.fromOffset, batchBytes: batch.length }
  })
}

/** One producer: keeps `inFlight` requests outstanding, over the partitions it is given. */
class Connection {
  readonly #load: Load
  readonly #targets: Target[]
  readonly #socket: Socket
  readonly #sentAtMs: number[] = []
  readonly #sentTo: Target[] = []
  readonly #head = Buffer.alloc(HEAD_BYTES)
  #headLength = 0
  #frameLength = -1
  #seen = 0
  #next = 0
  #correlation = 0

  constructor(load: Load, targets: Target[]) {
    this.#load = load
    this.#targets = targets
    this.#socket = socketFor(load.job)
    this.#socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    this.#socket.on('error', (error) => load.fail(String(error)))
    this.#socket.on('close', () => {
      if (!load.isStopping) load.fail('the server closed a connection')
    })
  }

  begin(): void {
    for (let i = 0; i < this.#load.job.inFlight; i++) this.#send()
  }

  close(): void {
    this.#socket.destroy()
  }

  #send(): void {
    if (this.#load.isStopping || this.#targets.length === 0) return
    const target = this.#targets[this.#next++ % this.#targets.length]!
    target.frame.writeInt32BE(this.#correlation++, CORRELATION_POSITION)
    this.#sentAtMs.push(performance.now())
    this.#sentTo.push(target)
    this.#socket.write(target.frame)
  }

  #receive(chunk: Buffer): void {
    let at = 0
    this.#socket.cork()
    while (at < chunk.length) {
      const wanted = this.#frameLength < 0 ? 4 : Math.min(HEAD_BYTES, this.#frameLength)
      if (this.#headLength < wanted) {
        const count = Math.min(wanted - this.#headLength, chunk.length - at)
        chunk.copy(this.#head, this.#headLength, at, at + count)
        this.#headLength += count
        this.#seen += count
        at += count
      } else {
        const count = Math.min(this.#frameLength - this.#seen, chunk.length - at)
        this.#seen += count
        at += count
      }
      if (this.#frameLength < 0) {
        if (this.#headLength < 4) continue
        this.#frameLength = this.#head.readInt32BE(0)
        this.#headLength = 0
        this.#seen = 0
      }
      if (this.#seen === this.#frameLength) this.#onResponse()
    }
    this.#socket.uncork()
  }

  #onResponse(): void {
    this.#frameLength = -1
    this.#headLength = 0
    this.#seen = 0
    const nowMs = performance.now()
    const latencyMs = nowMs - this.#sentAtMs.shift()!
    const target = this.#sentTo.shift()!
    this.#load.lastResponseMs = nowMs
    const { error } = produceError(this.#head, 0)
    if (error === 0) this.#load.record(latencyMs, target.batchBytes)
    else this.#load.fail(`Produce failed with error code ${error}`)
    if (this.#load.job.isOnce) this.#advance(target)
    this.#send()
  }

  #advance(target: Target): void {
    const { job } = this.#load
    target.offset += job.recordCount
    if (target.offset < job.toOffset) return
    const at = this.#targets.indexOf(target)
    if (at === -1) return
    this.#targets.splice(at, 1)
    this.#load.partitionDone()
  }
}

const wait = (seconds: number) => new Promise((resolve) => setTimeout(resolve, seconds * 1000))

async function runLoad(job: LoadJob): Promise<LoadResult> {
  const load = new Load(job)
  load.remaining = load.targets.length
  const connections = Array.from({ length: job.connections }, (_, i) => {
    if (job.kind === 'consume') return new Consumer(load, load.targets[0]!.batchBytes)
    const mine = load.targets.filter((_, k) => k % job.connections === i % job.partitions)
    const shared = [load.targets[i % load.targets.length]!]
    return new Connection(load, job.connections >= job.partitions ? shared : mine)
  })
  load.isMeasuring = job.warmSeconds === 0
  let beganMs = performance.now()
  for (const connection of connections) connection.begin()
  await Promise.race([wait(job.warmSeconds), load.ended])
  process.send?.({ phase: 'measuring' })
  if (!load.isMeasuring) beganMs = performance.now()
  load.isMeasuring = true
  await Promise.race([wait(job.seconds), load.ended])
  load.isMeasuring = false
  const endedMs = job.isOnce ? load.lastResponseMs : performance.now()
  load.stop()
  for (const connection of connections) connection.close()
  const samples = load.samples.subarray(0, load.sampleCount).sort()
  const at = (fraction: number) =>
    samples[Math.min(samples.length - 1, samples.length * fraction) | 0] ?? 0
  return {
    requests: load.requests,
    bytes: load.bytes,
    seconds: (endedMs - beganMs) / 1000,
    p50Ms: at(0.5),
    p99Ms: at(0.99),
    p999Ms: at(0.999),
    error: load.error,
  }
}

process.on('message', (job: LoadJob) => {
  void runLoad(job).then((result) => {
    process.send?.({ result }, () => process.exit(0))
  })
})
