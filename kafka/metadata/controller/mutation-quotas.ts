/**
 * Controller mutation quotas (KIP-599), which limit how fast clients create and delete partitions
 * across the cluster. Clients that understand THROTTLING_QUOTA_EXCEEDED are rejected once they
 * exceed their quota. Requests from older clients always succeed, with a throttle time.
 */
import type { Clock } from '../../../base/clock.ts'
import { type Allowance, Allowances } from '../../../base/security/allowance.ts'
import { QuotaTable, userOf } from '../../../base/security/quotas.ts'
import { THROTTLING_QUOTA_EXCEEDED } from '../../../base/wire/errors.ts'
import { createTopics } from '../../api/19-create-topics.ts'
import { deleteTopics } from '../../api/20-delete-topics.ts'
import { createPartitions } from '../../api/37-create-partitions.ts'
import type { Refused } from '../../config/alter.ts'
import type { Settings } from '../../config/settings.ts'
import type { Caller } from '../../control.ts'
import type { MetadataImage } from '../image/image.ts'

/** The first version of each API that supports THROTTLING_QUOTA_EXCEEDED. */
const KNOWN_SINCE: ReadonlyMap<number, number> = new Map([
  [createTopics.key, 6],
  [deleteTopics.key, 5],
  [createPartitions.key, 3],
])

/** The mutation quota as applied to one request. */
export interface Mutations {
  /** Charges for creating or deleting this many partitions. Returns an error if over quota. */
  change(partitions: number): Refused | undefined
  /** The throttle time for the response. */
  readonly throttleTimeMs: number
}

export const UNLIMITED: Mutations = { change: () => undefined, throttleTimeMs: 0 }

class Limited implements Mutations {
  throttleTimeMs = 0
  readonly #allowance: Allowance
  readonly #clock: Clock
  readonly #isStrict: boolean

  constructor(allowance: Allowance, clock: Clock, isStrict: boolean) {
    this.#allowance = allowance
    this.#clock = clock
    this.#isStrict = isStrict
  }

  change(partitions: number): Refused | undefined {
    const nowMs = this.#clock.monotonicMs()
    const waitMs = this.#allowance.waitMs(nowMs)
    if (waitMs === 0 || !this.#isStrict) {
      const untilMs = this.#allowance.use(partitions, nowMs)
      if (!this.#isStrict) this.throttleTimeMs = untilMs
      return undefined
    }
    this.throttleTimeMs = waitMs
    const message = `The controller mutation quota has been exceeded; try again in ${waitMs} ms.`
    return { error: THROTTLING_QUOTA_EXCEEDED, message }
  }
}

export class MutationQuotas {
  /** Total throttle time returned to clients, in seconds. */
  throttledSeconds = 0
  readonly #clock: Clock
  readonly #allowances: Allowances
  #quotas: MetadataImage['quotas'] | undefined
  #table = new QuotaTable([])

  constructor(clock: Clock, settings: Settings) {
    this.#clock = clock
    const windows = settings.number('controller.quota.window.num')
    const burstMs = windows * settings.number('controller.quota.window.size.seconds') * 1000
    this.#allowances = new Allowances(burstMs)
  }

  /** Returns the quota for one request. Internal requests have no caller and are unlimited. */
  of({ quotas }: MetadataImage, caller: Caller | undefined): Mutations {
    if (quotas !== this.#quotas) {
      this.#quotas = quotas
      this.#table = new QuotaTable(quotas.entries())
    }
    if (caller === undefined) return UNLIMITED
    const { principal, clientId, apiKey, apiVersion } = caller
    const name = 'controller_mutation_rate'
    const match = this.#table.ofClient(name, userOf(principal), clientId ?? '')
    if (match === undefined) return UNLIMITED
    this.#allowances.purge(this.#clock.monotonicMs())
    const allowance = this.#allowances.get(match.sharedBy, match.perSecond)
    const isStrict = apiVersion >= (KNOWN_SINCE.get(apiKey) ?? Number.POSITIVE_INFINITY)
    return new Limited(allowance, this.#clock, isStrict)
  }

  /** Adds the throttle time to a response. */
  withThrottleTime<A>(result: A, { throttleTimeMs }: Mutations): A {
    if (throttleTimeMs === 0) return result
    this.throttledSeconds += throttleTimeMs / 1000
    return { ...result, throttleTimeMs }
  }
}
