/**
 * The cluster as one user may see and change it. Every request to a node carries the user's
 * principal and address; there is no service account.
 *
 * Changes and record reads are ordinary Kafka requests. State that Kafka's protocol does not expose
 * comes from a `NodeQuery`, which the node that holds the state runs with the user's permissions.
 */

import { assert } from '../../base/assert.ts'
import { type Clock, delay } from '../../base/clock.ts'
import type { Operation } from '../../base/security/acls.ts'
import type { Subject } from '../../base/security/authorizer.ts'
import { commandOf } from '../../base/shell-command.ts'
import type { ApiSchema } from '../../base/wire/api-schema.ts'
import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import {
  COORDINATOR_NOT_AVAILABLE,
  GROUP_ID_NOT_FOUND,
  LEADER_NOT_AVAILABLE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { responseHeaderBytes } from '../../base/wire/frame.ts'
import { requestFrame } from '../../base/wire/request-frame.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import type { ClientPermissions } from '../../kafka/client-permissions.ts'
import { levelOfRecords } from '../../kafka/metadata/image/features.ts'
import { leaderOf, type MetadataImage, type TopicImage } from '../../kafka/metadata/image/image.ts'
import { peerVersionOf } from '../../kafka/peer-versions.ts'
import type { NodeView } from '../../node/node-view.ts'
import { KAFKA_SERVICE } from '../../node/relay/relay.ts'
import { CLIENT_FILE } from '../api/common.ts'
import { expectPermission, HttpError, kafkaError, unreachable } from '../server/errors.ts'

export const OFFSETS_TOPIC = '__consumer_offsets'
/** Kafka's ID of the security protocol. */
const PLAINTEXT = 0
/** The client ID of all requests, for quotas and logs. */
const CLIENT_ID = 'odradek-console'
/** Limits how long a stalled node can delay a page. It leaves time for measuring lag. */
const QUERY_TIMEOUT_MS = 3000
/** Some queries scan every group, and the other nodes have about as many as this one. */
const SCANNED_GROUPS_PER_MS = 5
const READ_TIMEOUT_MS = 3000
/** The time that a broker or the controller may take for a change. */
export const CHANGE_TIMEOUT_MS = 8000
/** A longer throttle time is reported instead of waited for. */
const THROTTLE_WAIT_MS_MAX = 5000

/** A question to one node. Requests and results travel as JSON, so they must not be undefined. */
export interface NodeQuery<Q, R> {
  /** Nodes of different releases must agree on what a name means, so only add fields. */
  readonly name: string
  /** Must leave out whatever `permissions` does not allow the user to describe. */
  answer(
    request: Q,
    node: NodeView,
    permissions: ClientPermissions,
    cluster: UserCluster,
  ): R | Promise<R>
}

/** Makes this node respond to the queries, whichever node sends them. */
export function serveQueries(node: NodeView, queries: readonly NodeQuery<never, unknown>[]): void {
  const deps = { node, clock: node.member.mesh.time.asClock(), throttles: new Map() }
  for (const query of queries) {
    node.relay.serve(query.name, async (user, body) => {
      const request = JSON.parse(body.toString()) as never
      const cluster = new UserCluster(deps, user)
      const result = await query.answer(request, node, cluster.permissions, cluster)
      return Buffer.from(JSON.stringify(result))
    })
  }
}

export interface Gathered<R> {
  /** By node ID. */
  readonly results: ReadonlyMap<number, R>
  readonly unreachableNodes: readonly number[]
}

export interface UserClusterDeps {
  readonly node: NodeView
  readonly clock: Clock
  /** The monotonic time until which each node throttles each user. Shared by all requests. */
  readonly throttles: Map<string, number>
  /** The file that commands name on a secured cluster, if the node knows it. */
  readonly clientFile?: string | undefined
}

export class UserCluster {
  /** The node that serves the HTTP request. */
  readonly node: NodeView
  readonly clock: Clock
  readonly user: Subject
  readonly permissions: ClientPermissions
  readonly #throttles: Map<string, number>
  readonly #clientFile: string

  constructor({ node, clock, throttles, clientFile }: UserClusterDeps, user: Subject) {
    this.node = node
    this.clock = clock
    this.user = user
    this.permissions = node.server.permissionsOf(user)
    this.#throttles = throttles
    this.#clientFile = clientFile ?? CLIENT_FILE
  }

  /** The whole metadata. The caller must filter it with `permissions`. */
  get image(): MetadataImage {
    return this.node.quorum.image
  }

  /** The nodes that are not fenced. */
  get liveNodes(): number[] {
    return [...this.image.brokers.values()].filter((one) => !one.isFenced).map(({ id }) => id)
  }

  /** Returns a command that names this cluster. */
  command(subcommand: string, names: readonly string[], options: readonly string[] = []): string {
    return commandOf(`odradek ${subcommand}`, names, [...options, ...this.connectionOptions])
  }

  /** The options with which a command reaches this cluster, by this node if it serves clients. */
  get connectionOptions(): string[] {
    const id = [this.node.settings.nodeId, ...this.liveNodes].find((one) => this.#endpoint(one))
    if (id === undefined) return []
    const isSecured = this.#endpoint(id)!.securityProtocol !== PLAINTEXT
    return ['-b', this.address(id)!, ...(isSecured ? ['--command-config', this.#clientFile] : [])]
  }

  /** The advertised address of a node's first listener for clients, or null if it has none. */
  address(nodeId: number): string | null {
    const endpoint = this.#endpoint(nodeId)
    if (endpoint === undefined) return null
    const { host, port } = endpoint
    return `${host.includes(':') ? `[${host}]` : host}:${port}`
  }

  #endpoint(nodeId: number) {
    const controllerListeners = this.node.settings.list('controller.listener.names')
    const endpoints = this.image.brokers.get(nodeId)?.endpoints
    return endpoints?.find(({ name }) => !controllerListeners.includes(name))
  }

  /** Authorizes first, so that the error does not reveal whether the topic exists. */
  topic(name: string, operation: Operation = 'describe'): TopicImage {
    expectPermission(this.permissions, operation, 'topic', name)
    const topic = this.image.topics.get(name)
    if (topic !== undefined) return topic
    throw kafkaError(UNKNOWN_TOPIC_OR_PARTITION, `Topic ${name} does not exist`)
  }

  /** Throws HttpError if the partition does not exist or is offline. */
  leader(topic: string, partition: number): number {
    const state = this.image.topics.get(topic)?.partitions[partition]
    const name = `Partition ${topic}-${partition}`
    if (state === undefined) throw kafkaError(UNKNOWN_TOPIC_OR_PARTITION, `${name} does not exist`)
    const leader = leaderOf(this.image, state)
    if (leader < 0) throw kafkaError(LEADER_NOT_AVAILABLE, `${name} has no leader`)
    return leader
  }

  /** Returns the node that coordinates the group. Throws HttpError. */
  coordinator(group: string): number {
    const partitions = this.image.topics.get(OFFSETS_TOPIC)?.partitions
    if (partitions === undefined)
      throw kafkaError(GROUP_ID_NOT_FOUND, `Group ${group} does not exist`)
    const coordinator = leaderOf(this.image, partitions[partitionOf(group, partitions.length)]!)
    if (coordinator >= 0) return coordinator
    throw kafkaError(COORDINATOR_NOT_AVAILABLE, `The coordinator of group ${group} is offline`)
  }

  /** Returns undefined if the node does not respond. */
  async ask<Q, R>(nodeId: number, query: NodeQuery<Q, R>, request: Q): Promise<R | undefined> {
    const { groupCount, unusedCount } = this.node.census.latest
    const response = await this.node.relay.call({
      nodeId,
      user: this.user,
      service: query.name,
      body: Buffer.from(JSON.stringify(request)),
      timeoutMs: QUERY_TIMEOUT_MS + Math.floor((groupCount + unusedCount) / SCANNED_GROUPS_PER_MS),
    })
    return response === undefined ? undefined : (JSON.parse(response.toString()) as R)
  }

  /** Asks several nodes concurrently; by default, all that are not fenced. */
  async askAll<Q, R>(
    query: NodeQuery<Q, R>,
    request: Q,
    nodeIds: readonly number[] = this.liveNodes,
  ): Promise<Gathered<R>> {
    const responses = await Promise.all(nodeIds.map((id) => this.ask(id, query, request)))
    const results = new Map<number, R>()
    for (const [at, response] of responses.entries()) {
      if (response !== undefined) results.set(nodeIds[at]!, response)
    }
    return { results, unreachableNodes: nodeUnion(nodeIds.filter((id) => !results.has(id))) }
  }

  /** Returns the newest version of an API that every node knows. */
  versionOf({ name }: { readonly name: string }): number {
    return peerVersionOf(name, levelOfRecords(this.image))
  }

  /**
   * Sends a Kafka request. Throws HttpError if there is no response. A change has a longer timeout,
   * after which its outcome is unknown.
   */
  async request<Q extends Struct, S extends Struct>(
    nodeId: number,
    api: ApiSchema<Q, S>,
    version: number,
    body: Written<Q>,
    { isChange = false } = {},
  ): Promise<Infer<S>> {
    assert(version <= this.versionOf(api), `every node knows ${api.name} version ${version}`)
    const throttleKey = `${nodeId} ${api.key} ${this.user.principal}`
    await this.#waitForQuota(throttleKey)
    const frame = await this.node.relay.call({
      nodeId,
      user: this.user,
      service: KAFKA_SERVICE,
      body: requestFrame(api, version, { correlationId: 0, clientId: CLIENT_ID }, body),
      timeoutMs: isChange ? CHANGE_TIMEOUT_MS + READ_TIMEOUT_MS : READ_TIMEOUT_MS,
    })
    if (frame === undefined && !isChange) throw unreachable(nodeId)
    if (frame === undefined) {
      const message = `Node ${nodeId} did not respond, so the change may or may not have been made`
      throw new HttpError(504, 'REQUEST_TIMED_OUT', message)
    }
    const bodyAt = responseHeaderBytes(api.responseHeaderVersion(version))
    const response = api.responseCodec(version).decode(frame, bodyAt)
    const { throttleTimeMs = 0 } = response as { throttleTimeMs?: number }
    if (throttleTimeMs > 0) this.#noteThrottle(throttleKey, throttleTimeMs)
    return response
  }

  #noteThrottle(key: string, throttleMs: number): void {
    const nowMs = this.clock.monotonicMs()
    for (const [other, untilMs] of this.#throttles) {
      if (untilMs <= nowMs) this.#throttles.delete(other)
    }
    this.#throttles.set(key, nowMs + throttleMs)
  }

  /** A broker enforces a quota by muting a connection, but each request here has a new one. */
  async #waitForQuota(key: string): Promise<void> {
    const waitMs = (this.#throttles.get(key) ?? 0) - this.clock.monotonicMs()
    if (waitMs > THROTTLE_WAIT_MS_MAX) {
      const seconds = Math.ceil(waitMs / 1000)
      const message = `${this.user.principal} has exceeded a quota; try again in ${seconds} s`
      throw new HttpError(429, 'THROTTLING_QUOTA_EXCEEDED', message)
    }
    if (waitMs > 0) await delay(this.clock, waitMs)
  }
}

/** Returns the distinct node IDs of the lists, sorted. */
export const nodeUnion = (...lists: readonly (readonly number[])[]): number[] =>
  [...new Set(lists.flat())].sort((a, b) => a - b)
