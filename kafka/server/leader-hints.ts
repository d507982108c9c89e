/**
 * Adds the current leader and its endpoint to a response when a client has contacted the wrong
 * broker, so that it can switch without a Metadata request (KIP-951).
 */

import { unsignedVarintBytes } from '../../base/bytes.ts'
import type { DataPort, NodeEndpoint, TopicPort } from '../broker.ts'
import type { ResponseWriter } from './response-writer.ts'

/** Leader ID (int32), leader epoch (int32) and an empty tagged field section. */
const LEADER_BYTES = 9

export class LeaderHints {
  readonly #data: DataPort
  readonly #nodes: number[] = []
  #leaderId = -1
  #leaderEpoch = -1

  constructor(data: DataPort) {
    this.#data = data
  }

  /** Resets the hints for a new response. */
  clear(): void {
    this.#nodes.length = 0
  }

  /** Adds a partition's leader. Returns false if neither the leader nor its epoch is known. */
  add(topic: TopicPort, index: number): boolean {
    const hint = this.#data.leader(topic, index)
    this.#leaderId = hint.leaderId
    this.#leaderEpoch = hint.leaderEpoch
    if (hint.leaderId >= 0 && !this.#nodes.includes(hint.leaderId)) this.#nodes.push(hint.leaderId)
    return hint.leaderId !== -1 || hint.leaderEpoch !== -1
  }

  /** Writes the leader from the last `add` as tagged field `tag`. */
  writeLeader(writer: ResponseWriter, tag: number): void {
    writer.uvarint(tag)
    writer.uvarint(LEADER_BYTES)
    writer.int32(this.#leaderId)
    writer.int32(this.#leaderEpoch)
    writer.int8(0)
  }

  /** Writes the response's final tagged fields, with the leaders' endpoints, if any, as tag 0. */
  writeEndpoints(writer: ResponseWriter, listener: string): void {
    const endpoints: NodeEndpoint[] = []
    for (const nodeId of this.#nodes) {
      const endpoint = this.#data.endpoint(nodeId, listener)
      if (endpoint !== undefined) endpoints.push(endpoint)
    }
    if (endpoints.length === 0) {
      writer.int8(0)
      return
    }
    let sizeBytes = unsignedVarintBytes(endpoints.length + 1)
    for (const endpoint of endpoints) sizeBytes += endpointBytes(endpoint)
    writer.int8(1)
    writer.int8(0)
    writer.uvarint(sizeBytes)
    writer.uvarint(endpoints.length + 1)
    for (const { nodeId, host, port, rack } of endpoints) {
      writer.int32(nodeId)
      writer.string(host, true)
      writer.int32(port)
      writer.nullableString(rack, true)
      writer.int8(0)
    }
  }
}

function endpointBytes({ host, rack }: NodeEndpoint): number {
  return 4 + textBytes(host) + 4 + (rack === null ? 1 : textBytes(rack)) + 1
}

function textBytes(text: string): number {
  const length = Buffer.byteLength(text)
  return unsignedVarintBytes(length + 1) + length
}
