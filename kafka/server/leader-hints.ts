/**
 * Adds the current leader and its endpoint to a response when a client has contacted the wrong
 * broker, so that it can switch without a Metadata request (KIP-951).
 */

import { compile } from '../../base/wire/compile.ts'
import { produce } from '../../base/wire/messages/00-produce.ts'
import { struct } from '../../base/wire/schema.ts'
import type { DataPort, TopicPort } from '../broker.ts'
import type { ResponseWriter } from './response-writer.ts'

/** Leader ID (int32), leader epoch (int32) and an empty tagged field section. */
const LEADER_BYTES = 9
/** The tagged fields that end a response are the same for Produce and Fetch. */
const ENDPOINTS = compile(struct({ nodeEndpoints: produce.response.fields.nodeEndpoints }), {
  version: 10,
  isFlexible: true,
})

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
    if (this.#nodes.length === 0) {
      writer.int8(0)
      return
    }
    const nodeEndpoints = this.#nodes.flatMap((id) => this.#data.endpoint(id, listener) ?? [])
    const bytes = ENDPOINTS.encode({ nodeEndpoints })
    writer.bytes(bytes, 0, bytes.length)
  }
}
