/**
 * A peer on the simulated network for the tests of the libraries, which cannot import the broker.
 * It stores records in topics of one partition, and a test scripts everything else. Rules that a
 * broker enforces are tested against the real one, in chaos-tests/.
 */
import type { Connection } from '../../../base/network.ts'
import { SimWorld } from '../../../base/sim/world.ts'
import type { ApiSchema } from '../../../base/wire/api-schema.ts'
import { decodeBatch, encodeBatch, type NewRecord } from '../../../base/wire/batch/records.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { metadata } from '../../../base/wire/messages/03-metadata.ts'
import { findCoordinator } from '../../../base/wire/messages/10-find-coordinator.ts'
import { apiVersions } from '../../../base/wire/messages/18-api-versions.ts'
import { initProducerId } from '../../../base/wire/messages/22-init-producer-id.ts'
import type { Infer, Struct, Written } from '../../../base/wire/schema.ts'
import { Writer } from '../../../base/wire/writer.ts'
import { Cluster } from '../cluster.ts'

const NODE = { nodeId: 1, host: 'broker', port: 9092 }
const CLIENT_ID = 'test'
/** The size, API key, version, correlation ID and client ID of a request. */
const HEADER_BYTES = 14 + CLIENT_ID.length

interface Route {
  readonly versions: { readonly minVersion: number; readonly maxVersion: number }
  respond(frame: Buffer): Promise<Buffer>
}

export const topicIdOf = (name: string): string => Buffer.alloc(16, name).toString('base64url')

export class ScriptedBroker {
  readonly sim = new SimWorld('scripted')
  readonly world = this.sim.host('client').world
  readonly cluster = new Cluster(this.world, {
    bootstrap: ['broker:9092'],
    clientId: CLIENT_ID,
    timeoutMs: 10_000,
  })
  /** The error code with which Produce requests are rejected. */
  produceError = 0
  produceRequests = 0
  /** The keys of the APIs whose requests end the connection. */
  disconnectsAt: readonly number[] = []
  readonly #logs = new Map<string, NewRecord[]>()
  readonly #routes = new Map<number, Route>()

  constructor() {
    this.on(apiVersions, () => {
      const apiKeys = [...this.#routes].map(([apiKey, { versions }]) => ({ apiKey, ...versions }))
      return { errorCode: 0, apiKeys }
    })
    const partitions = [
      { errorCode: 0, partitionIndex: 0, leaderId: 1, replicaNodes: [1], isrNodes: [1] },
    ]
    this.on(metadata, ({ topics }) => ({
      brokers: [NODE],
      topics: [...(topics ?? [])].map(({ name }) => ({
        errorCode: 0,
        name,
        topicId: topicIdOf(name!),
        partitions,
      })),
    }))
    this.on(findCoordinator, ({ coordinatorKeys }) => ({
      coordinators: [...coordinatorKeys].map((key) => ({
        key,
        ...NODE,
        errorCode: 0,
        errorMessage: null,
      })),
    }))
    this.on(initProducerId, () => ({ errorCode: 0, producerId: 1, producerEpoch: 0 }))
    this.on(produce, (request) => this.#produce(request), 12)
    void this.sim
      .host(NODE.host)
      .world.network.listen({ host: '0.0.0.0', port: NODE.port }, (one) => this.#accept(one))
  }

  get nowMs(): number {
    return this.world.clock.monotonicMs()
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => void this.world.clock.after(ms, resolve))
  }

  log(topic: string): NewRecord[] {
    return this.#logs.getOrInsert(topic, [])
  }

  values(topic: string): string[] {
    return this.log(topic).map(({ value }) => String(value))
  }

  /** Returns the records from an offset on, as one batch. */
  batchFrom(topic: string, baseOffset: number): Buffer {
    const records = this.log(topic).slice(baseOffset)
    return records.length === 0 ? Buffer.alloc(0) : encodeBatch(records, { baseOffset })
  }

  /** Serves an API, up to `maxVersion`. */
  on<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    handle: (request: Infer<Q>) => NoInfer<Written<S> | Promise<Written<S>>>,
    maxVersion = api.versions[1],
  ): void {
    const respond = async (frame: Buffer) => {
      const version = frame.readInt16BE(6)
      const bodyAt = HEADER_BYTES + Number(api.isFlexible(version))
      const body = await handle(api.requestCodec(version).decode(frame, bodyAt))
      const writer = new Writer()
      writer.int32(0)
      writer.int32(frame.readInt32BE(8))
      if (api.responseHeaderVersion(version) === 1) writer.int8(0)
      api.responseCodec(version).write(writer, body as Written<S>)
      const response = writer.finish()
      response.writeInt32BE(response.length - 4)
      return response
    }
    this.#routes.set(api.key, { versions: { minVersion: api.versions[0], maxVersion }, respond })
  }

  #produce({ topicData }: Infer<typeof produce.request>): Written<typeof produce.response> {
    const errorCode = this.produceError
    this.produceRequests++
    const responses = [...topicData].map(({ name, partitionData: [partition] }) => {
      const baseOffset = this.log(name).length
      if (errorCode === 0) this.log(name).push(...decodeBatch(partition!.records!))
      return { name, partitionResponses: [{ index: 0, errorCode, baseOffset }] }
    })
    return { responses }
  }

  #accept(connection: Connection) {
    let rest = Buffer.alloc(0)
    let responded = Promise.resolve()
    const onBytes = (slab: Buffer, start: number, end: number) => {
      rest = Buffer.concat([rest, slab.subarray(start, end)])
      while (rest.length >= 4 && rest.length >= 4 + rest.readInt32BE()) {
        const frame = rest.subarray(0, 4 + rest.readInt32BE())
        if (this.disconnectsAt.includes(frame.readInt16BE(4))) return connection.destroy()
        const route = this.#routes.get(frame.readInt16BE(4))!
        rest = rest.subarray(frame.length)
        responded = responded.then(async () => connection.write([await route.respond(frame)]))
      }
    }
    return { onBytes, onDrain() {}, onClose() {} }
  }
}
