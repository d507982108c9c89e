/** Fetches without decoding records, so that the client limits the rate as little as possible. */
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { batchSizeAt, lastOffsetAt } from '../../../base/wire/batch/batch-layout.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { check } from '../../../libraries/client/errors.ts'

export const TOPIC = 'history'
const FETCH_BYTES = 8 * 1024 * 1024
/** The last version that names topics. */
const BY_NAME = 12

export class TierReads {
  readonly cluster: Cluster
  #leaderId: number | undefined

  constructor(bootstrap: string) {
    const options = { bootstrap: bootstrap.split(','), clientId: 'bench', timeoutMs: 60_000 }
    this.cluster = new Cluster({ network: realNetwork, clock: realClock }, options)
  }

  /** Fetches until records arrive. Returns the next offset. */
  async read(fetchOffset: number, maxBytes = FETCH_BYTES): Promise<number> {
    this.#leaderId ??= (await this.cluster.refresh(TOPIC)).partitions[0]!.leaderId
    const connection = await this.cluster.node(this.#leaderId)
    const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: maxBytes }]
    const topics = [{ topic: TOPIC, partitions }]
    const body = { maxWaitMs: 500, minBytes: 1, maxBytes, isolationLevel: 0, topics }
    for (;;) {
      const { responses } = await connection.request(fetch, body, 60_000, BY_NAME)
      const { errorCode, records } = responses[0]!.partitions[0]!
      check(errorCode, TOPIC)
      if (!records?.length) continue
      let last = 0
      for (let at = 0; at < records.length; at += batchSizeAt(records, at)) last = at
      return lastOffsetAt(records, last) + 1
    }
  }
}
