/** Hands out unique producer IDs from blocks that the controller allocates (KIP-98). */

import { NONE } from '../../base/wire/errors.ts'
import type { AllocateProducerIdsResponse } from '../../base/wire/messages/67-allocate-producer-ids.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'

export class ProducerIds {
  readonly #allocate: () => Promise<AllocateProducerIdsResponse>
  #next = 0
  #end = 0
  #allocation: Promise<void> | undefined

  constructor(allocate: () => Promise<AllocateProducerIdsResponse>) {
    this.#allocate = allocate
  }

  /** Returns undefined if the controller is unavailable. */
  async take(): Promise<number | undefined> {
    try {
      while (this.#next >= this.#end) await this.#refill()
    } catch (error) {
      if (!(error instanceof NotLeaderError)) throw error
      return undefined
    }
    return this.#next++
  }

  #refill(): Promise<void> {
    this.#allocation ??= this.#allocate()
      .then(({ errorCode, producerIdStart, producerIdLen }) => {
        if (errorCode !== NONE)
          throw new NotLeaderError(
            'cannot allocate producer IDs until this broker has registered again',
          )
        this.#next = producerIdStart
        this.#end = producerIdStart + producerIdLen
      })
      .finally(() => {
        this.#allocation = undefined
      })
    return this.#allocation
  }
}
