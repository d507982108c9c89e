/**
 * A consumer in the load generator. Like a client with a backlog, it fetches all its partitions in
 * every request. Records are counted but not decoded: all batches have the same size, so the number
 * of bytes returned for a partition determines its next offset.
 */
import type { Socket } from 'node:net'
import { requestHeaderCodecs } from '../../../base/wire/header.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import type { Written } from '../../../base/wire/schema.ts'
import { Writer } from '../../../base/wire/writer.ts'
import { FetchScan } from './fetch-scan.ts'
import type { LoadJob } from './load-job.ts'
import { socketFor } from './load-socket.ts'

const VERSION = 12
const CLIENT_ID = 'bench'
/** The Java consumer's default for fetch.max.bytes. */
const RESPONSE_BYTES_MAX = 50 * 1024 * 1024

/** The load generator, as seen by a consumer. */
export interface ConsumerOwner {
  readonly job: LoadJob
  readonly isStopping: boolean
  record(latencyMs: number, bytes: number): void
  fail(reason: string): void
}

export class Consumer {
  readonly #owner: ConsumerOwner
  readonly #batchBytes: number
  readonly #offsets: number[]
  readonly #socket: Socket
  readonly #scan: FetchScan
  #sentAtMs = 0

  constructor(owner: ConsumerOwner, batchBytes: number) {
    const { partitions, fromOffset } = owner.job
    this.#owner = owner
    this.#batchBytes = batchBytes
    this.#offsets = new Array<number>(partitions).fill(fromOffset)
    this.#scan = new FetchScan((partition, error, recordBytes) =>
      this.#onRecords(partition, error, recordBytes),
    )
    this.#socket = socketFor(owner.job)
    this.#socket.on('data', (chunk: Buffer) => this.#receive(chunk))
    this.#socket.on('error', (error) => owner.fail(String(error)))
    this.#socket.on('close', () => {
      if (!owner.isStopping) owner.fail('the server closed a connection')
    })
  }

  begin(): void {
    this.#send()
  }

  close(): void {
    this.#socket.destroy()
  }

  #send(): void {
    if (this.#owner.isStopping) return
    const { topic, partitionBytes } = this.#owner.job
    const partitions = this.#offsets.map((fetchOffset, partition) => ({
      partition,
      fetchOffset,
      partitionMaxBytes: partitionBytes,
    }))
    this.#sentAtMs = performance.now()
    this.#socket.write(
      fetchFrame({
        maxWaitMs: 500,
        minBytes: 1,
        maxBytes: RESPONSE_BYTES_MAX,
        isolationLevel: 0,
        topics: [{ topic, partitions }],
        forgottenTopicsData: [],
      }),
    )
  }

  #receive(chunk: Buffer): void {
    if (!this.#scan.feed(chunk)) return
    this.#owner.record(performance.now() - this.#sentAtMs, this.#scan.sizeBytes)
    this.#send()
  }

  #onRecords(partition: number, error: number, recordBytes: number): void {
    if (error !== 0) this.#owner.fail(`Fetch failed with error code ${error}`)
    const { recordCount, fromOffset, toOffset } = this.#owner.job
    const next =
      this.#offsets[partition]! + Math.floor(recordBytes / this.#batchBytes) * recordCount
    this.#offsets[partition] = next < toOffset ? next : fromOffset
  }
}

function fetchFrame(request: Written<typeof fetch.request>): Buffer {
  const writer = new Writer()
  writer.int32(0)
  requestHeaderCodecs[2].write(writer, {
    requestApiKey: fetch.key,
    requestApiVersion: VERSION,
    correlationId: 0,
    clientId: CLIENT_ID,
  })
  fetch.requestCodec(VERSION).write(writer, request)
  const frame = Buffer.from(writer.finish())
  frame.writeInt32BE(frame.length - 4, 0)
  return frame
}
