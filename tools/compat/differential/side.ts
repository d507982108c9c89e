/**
 * One broker in the differential test, with a transcript of each labelled request and its decoded
 * response or failure.
 */
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import type { ApiSchema } from '../../../base/wire/api-schema.ts'
import { listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import { metadata } from '../../../base/wire/messages/03-metadata.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { WireError } from '../../../base/wire/reader.ts'
import type { Infer, Struct, Written } from '../../../base/wire/schema.ts'
import { BrokerConnection } from '../../../libraries/client/connection.ts'
import { ClientError } from '../../../libraries/client/errors.ts'

const RESPONSE_TIMEOUT_MS = 10_000
const READY_LIMIT_MS = 20_000
const POLL_AGAIN_MS = 50

export type Outcome = { readonly response: unknown } | { readonly ended: string }

export interface NewTopic {
  readonly name: string
  readonly partitions?: number
  readonly configs?: Readonly<Record<string, string>>
}

export class Side {
  readonly name: string
  readonly port: number
  /** The outcomes in request order, keyed by scenario, label, API and version. */
  readonly transcript = new Map<string, Outcome>()
  /** Names of topics by their ids. */
  readonly topicNames = new Map<string, string>()
  readonly #topicIds = new Map<string, string>()
  readonly #connections = new Map<string, BrokerConnection>()
  #scenario = ''

  constructor(name: string, port: number) {
    this.name = name
    this.port = port
  }

  /** Starts a scenario, to which the following labels belong. */
  begin(scenario: string): void {
    this.#scenario = scenario
  }

  /**
   * Sends a request and records the outcome. Returns undefined if this version cannot encode
   * `body`, or if there was no response. Requests with the same `lane` share a connection.
   */
  async ask<Q extends Struct, S extends Struct>(
    label: string,
    [api, version]: readonly [ApiSchema<Q, S>, number],
    body: Written<Q>,
    lane = 'main',
  ): Promise<Infer<S> | undefined> {
    try {
      api.requestCodec(version).encode(body)
    } catch (error) {
      if (error instanceof WireError) return undefined
      throw error
    }
    const connection = await this.#connection(lane)
    try {
      const response = await connection.request(api, body, RESPONSE_TIMEOUT_MS, version)
      this.#learn(response)
      this.#keep(label, api.name, version, { response })
      return response
    } catch (error) {
      if (!(error instanceof ClientError)) throw error
      this.#keep(label, api.name, version, { ended: error.code })
      return undefined
    }
  }

  /** Records the outcome of something other than an API request. */
  note(label: string, response: unknown): void {
    this.#keep(label, 'frame', 0, { response })
  }

  /** Sends a setup request without recording it. Throws if there is no response. */
  async probe<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    body: Written<Q>,
    lane = 'probe',
  ): Promise<Infer<S>> {
    const connection = await this.#connection(lane)
    return await connection.request(api, body, RESPONSE_TIMEOUT_MS, api.versions[1])
  }

  /** Creates the topics for a scenario, and waits until they have leaders. */
  async makeTopics(topics: readonly NewTopic[]): Promise<void> {
    const response = await this.probe(createTopics, {
      topics: topics.map(({ name, partitions = 1, configs = {} }) => ({
        name,
        numPartitions: partitions,
        replicationFactor: 1,
        assignments: [],
        configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
      })),
      timeoutMs: RESPONSE_TIMEOUT_MS,
      validateOnly: false,
    })
    const refused = response.topics.filter(({ errorCode }) => errorCode !== 0)
    if (refused.length > 0) throw new Error(`${this.name}: ${JSON.stringify(refused)}`)
    this.#learn(response)
    await this.waitForTopics(topics.map(({ name }) => name))
  }

  async waitForTopics(names: readonly string[]): Promise<void> {
    const isReady = async () => {
      const response = await this.probe(metadata, {
        topics: names.map((name) => ({ name })),
        allowAutoTopicCreation: false,
      })
      this.#learn(response)
      if (response.topics.some(({ errorCode }) => errorCode !== 0)) return false
      // A broker may be listed as the leader before it knows that it leads.
      const ends = await this.probe(listOffsets, {
        replicaId: -1,
        topics: response.topics.map(({ name, partitions }) => ({
          name: name ?? '',
          partitions: partitions.map(({ partitionIndex }) => ({ partitionIndex, timestamp: -1 })),
        })),
      })
      return ends.topics.every((topic) => topic.partitions.every((one) => one.errorCode === 0))
    }
    await this.until(isReady, `leaders of ${names.join(', ')}`)
  }

  async until(condition: () => Promise<boolean>, what: string): Promise<void> {
    const end = performance.now() + READY_LIMIT_MS
    while (!(await condition())) {
      if (performance.now() > end) throw new Error(`${this.name}: timed out waiting for ${what}`)
      await new Promise((resolve) => setTimeout(resolve, POLL_AGAIN_MS))
    }
  }

  topicId(name: string): string {
    const id = this.#topicIds.get(name)
    if (id === undefined) throw new Error(`${this.name}: the id of ${name} was never seen`)
    return id
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close()
  }

  #keep(label: string, api: string, version: number, outcome: Outcome): void {
    const key = `${this.#scenario} | ${label} | ${api} v${version}`
    if (this.transcript.has(key)) throw new Error(`asked twice: ${key}`)
    this.transcript.set(key, outcome)
  }

  async #connection(lane: string): Promise<BrokerConnection> {
    const open = this.#connections.get(lane)
    if (open?.isOpen === true) return open
    const deps = { network: realNetwork, clock: realClock }
    const made = await BrokerConnection.connect(deps, {
      host: '127.0.0.1',
      port: this.port,
      clientId: `lane-${lane}`,
      timeoutMs: RESPONSE_TIMEOUT_MS,
    })
    this.#connections.set(lane, made)
    return made
  }

  /** Remembers topic IDs. They differ between the brokers, so they are compared by topic name. */
  #learn(value: unknown): void {
    if (Array.isArray(value)) for (const element of value) this.#learn(element)
    if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return
    const { name, topicId } = value as { name?: unknown; topicId?: unknown }
    if (
      typeof name === 'string' &&
      name !== '' &&
      typeof topicId === 'string' &&
      /[^A]/.test(topicId)
    ) {
      this.topicNames.set(topicId, name)
      this.#topicIds.set(name, topicId)
    }
    for (const field of Object.values(value)) this.#learn(field)
  }
}

/** Returns each supported version of an API, oldest first. */
export function versionsOf<Q extends Struct, S extends Struct>(
  api: ApiSchema<Q, S>,
): (readonly [api: ApiSchema<Q, S>, version: number])[] {
  const [first, last] = api.versions
  return Array.from({ length: last - first + 1 }, (_, at) => [api, first + at] as const)
}
