/** A server with fake dependencies, and test clients that encode requests from the API schemas. */

import assert from 'node:assert/strict'
import type { Random } from '../../../base/random.ts'
import { SimLogger } from '../../../base/sim/logger.ts'
import { Turn } from '../../../base/turn.ts'
import type { ApiSchema } from '../../../base/wire/api-schema.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import type { ProduceResponse } from '../../../base/wire/messages/00-produce.ts'
import type { FetchResponse } from '../../../base/wire/messages/01-fetch.ts'
import { requestFrame } from '../../../base/wire/request-frame.ts'
import { responseHeaderCodecs } from '../../../base/wire/testing/response-header.ts'
import type { Workers } from '../../../base/workers.ts'
import { produce } from '../../api/00-produce.ts'
import { fetch } from '../../api/01-fetch.ts'
import type { Api } from '../../api/define.ts'
import type { Broker, DataPort, NodeEndpoint, TopicPort } from '../../broker.ts'
import { KafkaServer } from '../listener.ts'
import type { CloseReason } from '../managed-connection.ts'
import type { ServerOptions } from '../options.ts'
import { FakeBlocks } from './fake-blocks.ts'
import { FakeClock } from './fake-clock.ts'
import { type FakeConnection, FakeNetwork } from './fake-network.ts'
import { FakePartition } from './fake-partition.ts'

class FakeTopic implements TopicPort {
  readonly name: string
  readonly id: string
  isInternal = false
  readonly partitions: (FakePartition | undefined)[]

  constructor(name: string, id: string, partitionCount: number) {
    this.name = name
    this.id = id
    this.partitions = Array.from(
      { length: partitionCount },
      (_, index) => new FakePartition(name, id, index),
    )
  }

  get partitionCount(): number {
    return this.partitions.length
  }
}

export class FakeData implements DataPort {
  readonly topics = new Map<string, FakeTopic>()
  readonly endpoints = new Map<number, NodeEndpoint>()
  hint = { leaderId: 2, leaderEpoch: 9 }

  add(name: string, partitionCount: number, id = topicId(this.topics.size + 1)): FakeTopic {
    const topic = new FakeTopic(name, id, partitionCount)
    this.topics.set(name, topic)
    return topic
  }

  topic(name: string): FakeTopic | undefined {
    return this.topics.get(name)
  }

  topicById(id: string): FakeTopic | undefined {
    for (const topic of this.topics.values()) if (topic.id === id) return topic
    return undefined
  }

  leader() {
    return this.hint
  }

  endpoint(nodeId: number): NodeEndpoint | undefined {
    return this.endpoints.get(nodeId)
  }
}

export function topicId(number: number): string {
  const bytes = Buffer.alloc(16, 0x11)
  bytes.writeUInt32BE(number, 12)
  return bytes.toString('base64url')
}

/** Returns consecutive values, so that fetch session IDs are 1, 2, 3 and so on. */
export function countingRandom(): Random {
  let next = 0
  const random: Random = {
    uint32: () => next++,
    below: (bound) => next++ % bound,
    unit: () => 0,
    bytes: (length) => Buffer.alloc(length, next++),
    split: () => random,
  }
  return random
}

export function batchOf(count: number, valueBytes = 10): Buffer {
  return encodeBatch(
    Array.from({ length: count }, (_, i) => ({
      timestampMs: 1_700_000_000_000 + i,
      key: null,
      value: Buffer.alloc(valueBytes, i),
    })),
  )
}

export class Fixture {
  readonly clock = new FakeClock(1000)
  readonly turn = new Turn(this.clock)
  readonly network = new FakeNetwork()
  readonly logger = new SimLogger()
  readonly data = new FakeData()
  /** Each function ends a job of the worker threads. Only a partition with `rules` causes any. */
  readonly jobs: (() => void)[] = []
  readonly workers: Workers = {
    worthBytes: 1,
    run: (work, bytes, input, done) => this.jobs.push(() => done(work.run(bytes, input))),
  }
  readonly blocks = new FakeBlocks()
  readonly server: KafkaServer

  constructor(options: Partial<ServerOptions> = {}, apis?: readonly Api[], broker?: object) {
    const { clock, turn, network, logger, data, workers, blocks } = this
    this.server = new KafkaServer(
      { clock, turn, network, logger, random: countingRandom(), workers, blocks },
      { data, cluster: {}, ...broker } as unknown as Broker,
      { poisonsBuffers: true, ...options },
      apis,
    )
  }

  async start(): Promise<void> {
    await this.server.listen('PLAINTEXT', '127.0.0.1', 9092)
  }

  /** Returns the number of connections closed for this reason on all listeners. */
  closedBy(reason: CloseReason): number {
    const listeners = [...this.server.probe.closedConnections.values()]
    return listeners.reduce((count, reasons) => count + (reasons.get(reason) ?? 0), 0)
  }

  client(remoteAddress?: string, certificate?: Buffer): Client {
    return new Client(this.clock, this.network.dial(remoteAddress, certificate))
  }
}

export class Client {
  readonly clock: FakeClock
  readonly connection: FakeConnection
  #correlationId = 0

  constructor(clock: FakeClock, connection: FakeConnection) {
    this.clock = clock
    this.connection = connection
  }

  /** Returns the correlation ID. Ends the event loop iteration unless `endsTurn` is false. */
  send(api: ApiSchema, version: number, request: unknown, endsTurn = true): number {
    const correlationId = this.#correlationId++
    this.connection.send(frame(api, version, correlationId, request))
    if (endsTurn) this.clock.endTurn()
    return correlationId
  }

  /** Returns the only response received so far. */
  answer(api: ApiSchema, version: number): { correlationId: number; body: unknown } {
    const answers = this.connection.answers()
    assert.equal(answers.length, 1, 'one answer')
    return decodeResponse(api, version, answers[0]!)
  }

  correlationIds(): number[] {
    return this.connection.answers().map((answer) => answer.readInt32BE(0))
  }

  produce(version: number, request: unknown): ProduceResponse {
    const correlationId = this.send(produce as unknown as ApiSchema, version, request)
    const answer = this.answer(produce as unknown as ApiSchema, version)
    assert.equal(answer.correlationId, correlationId)
    return answer.body as ProduceResponse
  }

  fetch(version: number, request: unknown): FetchResponse {
    this.send(fetch as unknown as ApiSchema, version, request)
    return this.fetched(version)
  }

  fetched(version: number): FetchResponse {
    return this.answer(fetch as unknown as ApiSchema, version).body as FetchResponse
  }
}

export function frame(
  api: ApiSchema,
  version: number,
  correlationId: number,
  request: unknown,
): Buffer {
  return Buffer.from(
    requestFrame(api, version, { correlationId, clientId: 'test' }, request as never),
  )
}

/** Decodes a response and checks that the schema re-encodes it to the same bytes. */
export function decodeResponse(
  api: ApiSchema,
  version: number,
  answer: Buffer,
): { correlationId: number; body: unknown } {
  const headerVersion = api.responseHeaderVersion(version)
  const { correlationId } = responseHeaderCodecs[headerVersion].decode(answer, 0, 4 + headerVersion)
  const codec = api.responseCodec(version)
  const body = codec.decode(answer, 4 + headerVersion, answer.length)
  assert.equal(
    codec.encode(body as never).toString('hex'),
    answer.toString('hex', 4 + headerVersion),
    'canonical bytes',
  )
  return { correlationId, body }
}
