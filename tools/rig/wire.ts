/** Simple Kafka requests over raw sockets, for setting up benchmarks and real-process tests. */
import { connect } from 'node:net'
import {
  createTopicsFrame,
  produceError,
  produceFrame,
  ResponseReader,
  recordBatch,
} from './frames.ts'

const RESPONSE_TIMEOUT_MS = 150_000

/** Sends a frame and returns the response without its length, or undefined if none arrives. */
export async function ask(port: number, frame: Buffer): Promise<Buffer | undefined> {
  return await new Promise((resolve) => {
    const chunks: Buffer[] = []
    let length = 0
    const socket = connect({ port, host: '127.0.0.1', noDelay: true }, () => socket.write(frame))
    socket.setTimeout(RESPONSE_TIMEOUT_MS, () => socket.destroy())
    socket.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      length += chunk.length
      const first = chunks[0]!
      if (first.length < 4 && length >= 4) chunks.splice(0, chunks.length, Buffer.concat(chunks))
      if (length < 4 || length < 4 + chunks[0]!.readInt32BE(0)) return
      resolve(Buffer.concat(chunks).subarray(4))
      socket.destroy()
    })
    socket.on('error', () => resolve(undefined))
    socket.on('close', () => resolve(undefined))
  })
}

export interface NewTopic {
  name: string
  partitions: number
  configs?: Record<string, string>
}

/** Returns the error code of each topic, or undefined if there is no response. */
export async function createTopics(
  port: number,
  topics: readonly NewTopic[],
): Promise<number[] | undefined> {
  const response = await ask(port, createTopicsFrame(topics))
  if (response === undefined) return undefined
  const reader = new ResponseReader(response, 4)
  reader.skipTags()
  reader.int32()
  const errors: number[] = []
  const count = reader.uvarint() - 1
  for (let i = 0; i < count; i++) {
    reader.skipCompact()
    errors.push(reader.int16())
    reader.skipCompact()
    reader.int32()
    reader.int16()
    const configs = Math.max(0, reader.uvarint() - 1)
    for (let k = 0; k < configs; k++) {
      reader.skipCompact()
      reader.skipCompact()
      reader.position += 3
      reader.skipTags()
    }
    reader.skipTags()
  }
  return errors
}

/** Creates a topic and waits until each partition takes a record. */
export async function makeTopic(port: number, topic: NewTopic): Promise<void> {
  const errors = await createTopics(port, [topic])
  if (errors?.[0] !== 0) throw new Error(`failed to create topic ${topic.name}: ${errors}`)
  await waitUntilWritable(port, [topic])
}

/** Produces one record to each partition, retrying until all have succeeded. */
export async function waitUntilWritable(port: number, topics: readonly NewTopic[]): Promise<void> {
  const batch = recordBatch({ values: [Buffer.from('x')] })
  const missing = topics.flatMap(({ name, partitions }) =>
    Array.from({ length: partitions }, (_, partition) => produceFrame(name, partition, batch, 1)),
  )
  while (missing.length > 0) {
    const left = await sendAll(port, missing)
    if (left.length === missing.length) await new Promise((resolve) => setTimeout(resolve, 10))
    missing.splice(0, missing.length, ...left)
  }
}

/** Sends the frames on one connection, 64 in flight. Returns those that were not acknowledged. */
export async function sendAll(port: number, frames: readonly Buffer[]): Promise<Buffer[]> {
  return await new Promise((resolve) => {
    const failed: Buffer[] = []
    let sent = 0
    let responseCount = 0
    let rest: Buffer = Buffer.alloc(0)
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    const done = () => {
      failed.push(...frames.slice(responseCount))
      responseCount = frames.length
      resolve(failed)
      socket.destroy()
    }
    const fill = () => {
      while (sent < frames.length && sent - responseCount < 64) socket.write(frames[sent++]!)
    }
    socket.on('connect', fill)
    socket.on('data', (chunk: Buffer) => {
      rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
      while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE(0)) {
        const end = 4 + rest.readInt32BE(0)
        if (produceError(rest, 4).error !== 0) failed.push(frames[responseCount]!)
        responseCount++
        rest = rest.subarray(end)
      }
      if (responseCount === frames.length) done()
      else fill()
    })
    socket.on('error', done)
    socket.on('close', done)
  })
}
