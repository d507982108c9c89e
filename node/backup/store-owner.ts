/**
 * The controller's side of the claim on the object store
 * (docs/internals/decisions/0027-tiered-storage.md). It renews the claim, asks every broker to
 * find it, and decides whether the cluster may delete objects.
 */
import { isObjectError } from '../../base/object-store.ts'
import type { BrokerImage, MetadataImage } from '../../kafka/metadata/image/image.ts'
import {
  claimOf,
  claimRecord,
  hasStamp,
  namespaceOf,
  namespaceRecord,
  rivalOf,
  type Stamp,
  type StoreClaim,
  stampRecords,
  writersOf,
} from '../../kafka/metadata/tier/store-claim.ts'
import { Lock } from '../../storage/log/concurrency.ts'
import {
  hasTieredRecords,
  isProvenBroker,
  knowsTopic,
  listRenewals,
  markerKey,
  type Renewal,
  renewalKey,
  showsClaim,
  unprovenBrokers,
} from '../tier/claim-objects.ts'
import { type BackupDeps, failureOf } from './calls.ts'
import { listBackups, nameOf, readCatalog } from './catalog.ts'

const INTERVAL_MS_MIN = 1000
/** The limit on the time between attempts, while a broker has not found the claim. */
const RETRY_MS = 5000
/** A new controller deletes nothing for this many intervals, in which a running original renews. */
const QUIET_INTERVALS = 3
/** Deletion also stops when the last search for other writers is this much overdue. */
const OVERDUE_MS = 60_000
const APPLY_TIMEOUT_MS = 5000
/** This many writers keep their last renewal, by which an older state recognizes the store. */
const KEPT_WRITERS = 32

const UNCLAIMED: StoreClaim = {
  storeId: '',
  sequence: 0,
  storedSequence: 0,
  storedWriterId: '',
  intervalMs: 0,
  witnesses: {},
  isEstablished: false,
  rivalClaim: null,
  rivalUpload: null,
  dismissed: {},
}

export class StoreOwner {
  readonly #deps: BackupDeps
  readonly #newestBackupId: () => string | null
  readonly #writerId: string
  readonly #intervalMs: number
  readonly #lock = new Lock()
  /** The monotonic times at which the quiet period ends, and at which the last search began. */
  #term: { readonly epoch: number; quietUntilMs: number; listedAtMs: number } | undefined
  #attempt: { readonly atMs: number; readonly audience: string } | undefined
  #isPolling = false

  constructor(deps: BackupDeps, newestBackupId: () => string | null) {
    this.#deps = deps
    this.#newestBackupId = newestBackupId
    this.#writerId = deps.random.bytes(8).toString('hex')
    this.#intervalMs = Math.max(INTERVAL_MS_MIN, deps.tier.checkIntervalMs)
  }

  get #image(): MetadataImage {
    return this.#deps.member.quorum.image
  }

  /** Whether this cluster has shown that it is the only writer in its directory. */
  get mayDelete(): boolean {
    const { member, clock, tier } = this.#deps
    const term = this.#term
    if (!member.controller.leads || term?.epoch !== member.quorum.leaderEpoch) return false
    const isRecent = clock.monotonicMs() - term.listedAtMs < this.#intervalMs + OVERDUE_MS
    // Mutation test: delete-beside-rival
    const isAlone = rivalOf(claimOf(this.#image)) === undefined
    return isRecent && isAlone && term.listedAtMs >= term.quietUntilMs && tier.isReliable
  }

  /** The running brokers that have not found the claim since they started. */
  get #waiting(): BrokerImage[] {
    const image = this.#image
    const brokers = [...image.brokers.values()]
    return brokers.filter(
      ({ id, epoch, isFenced }) => !isFenced && !isProvenBroker(image, id, epoch),
    )
  }

  /** Renews the claim if that is due. */
  tick(): void {
    const { clock, member } = this.#deps
    const waiting = this.#waiting
    const audience = [member.quorum.leaderEpoch, ...waiting.map(({ epoch }) => epoch)].join()
    const intervalMs = Math.min(this.#intervalMs, waiting.length > 0 ? RETRY_MS : Infinity)
    const last = this.#attempt
    const isDue = last?.audience !== audience || clock.monotonicMs() - last.atMs >= intervalMs
    if (!isDue || this.#lock.isBusy) return
    this.#attempt = { atMs: clock.monotonicMs(), audience }
    void this.#refresh().catch(failureOf) // The bucket remembers a failure of the store.
  }

  async #refresh(): Promise<void> {
    await this.renew()
    // A broker that does not respond must not delay the next renewal.
    if (this.#isPolling) return
    this.#isPolling = true
    await this.#poll().finally(() => {
      this.#isPolling = false
    })
  }

  /** Completes the claim if it is not complete. Rejects with an error that `failureOf` knows. */
  async establish(): Promise<void> {
    if (claimOf(this.#image)?.storedSequence && this.#waiting.length === 0) return
    await this.renew()
    await this.#poll()
  }

  /** Accepts the store as it is, and declares that the other writers in it are gone. */
  async takeOver(): Promise<void> {
    await this.#lock.run(() => this.#renew(true))
    this.#deps.logger.warn('An operator has claimed the object store for this cluster', {
      event: 'tier.store_claimed',
      directory: this.#deps.tier.namespace,
    })
    await this.#poll()
  }

  /** Rejects with an error that `failureOf` knows. */
  renew(): Promise<Stamp> {
    return this.#lock.run(() => this.#renew(false))
  }

  /** Whether this process made the renewal, which no copy of its disks can have done. */
  hasMade(stamp: Stamp | undefined): boolean {
    return stamp?.writerId === this.#writerId
  }

  /**
   * Notes that the backups from before `cutoffMs` have expired, and returns the cutoff that was
   * noted at least the delete delay ago, or 0. The delay protects an original that is stopped while
   * a copy with a shorter retention runs.
   */
  async delayedCutoff(cutoffMs: number, nowMs: number): Promise<number> {
    const delayMs = this.#deps.member.settings().number('remote.log.delete.delay.ms')
    const { expiry } = claimOf(this.#image)!
    if (expiry !== undefined && nowMs - expiry.sinceMs < delayMs) return 0
    await this.#change((claim) => ({ ...claim, expiry: { cutoffMs, sinceMs: nowMs } }))
    return expiry?.cutoffMs ?? 0
  }

  async #renew(isTakeOver: boolean): Promise<Stamp> {
    const { member, tier, clock } = this.#deps
    const { quorum } = member
    const epoch = quorum.leaderEpoch
    await quorum.whenApplied(await quorum.readIndex(), APPLY_TIMEOUT_MS)
    const before = claimOf(this.#image) ?? UNCLAIMED
    const listedAtMs = clock.monotonicMs()
    let { namespace } = tier
    let found = await listRenewals(tier.bucket, namespace)
    const mayMove = (!before.isEstablished || isTakeOver) && !hasTieredRecords(this.#image)
    if (mayMove && !showsClaim(found, before) && (await this.#mustMove(found))) {
      namespace = `${tier.clusterId}_${this.#deps.random.bytes(4).toString('hex')}`
      found = []
      this.#deps.logger.info('The store has data of another cluster with this ID', {
        event: 'tier.directory_chosen',
        directory: namespace,
      })
    }
    const isSameStore = showsClaim(found, before)
    if (!isSameStore && !isTakeOver) await tier.checkUnused(before)
    const renewal = await this.#reserve(namespace, found, { isSameStore, isTakeOver })
    if (!isSameStore) await tier.bucket.putDocument(markerKey(namespace), { clusterId: namespace })
    await tier.bucket.put(renewalKey(namespace, renewal), Buffer.from(tier.clusterId))
    await this.#change((claim) => {
      if (claim.sequence !== renewal.sequence) return claim
      return { ...claim, storedSequence: renewal.sequence, storedWriterId: renewal.writerId }
    })
    if (this.#term?.epoch !== epoch || isTakeOver) {
      const quietMs = QUIET_INTERVALS * Math.max(this.#intervalMs, before.intervalMs)
      this.#term = { epoch, quietUntilMs: clock.monotonicMs() + quietMs, listedAtMs }
    }
    this.#term.listedAtMs = listedAtMs
    await this.#deleteOld(namespace, found, before.storedSequence)
    return { writerId: renewal.writerId, sequence: renewal.sequence }
  }

  /** Adds the next renewal to the metadata, with the other writers that `found` shows. */
  async #reserve(
    namespace: string,
    found: readonly Renewal[],
    { isSameStore, isTakeOver }: { isSameStore: boolean; isTakeOver: boolean },
  ): Promise<Renewal> {
    const { member, tier, random } = this.#deps
    const newStore = { storeId: random.bytes(8).toString('hex'), storedSequence: 0, witnesses: {} }
    const before = claimOf(this.#image)
    const renewal = await member.controller.decide(({ image }) => {
      const old = claimOf(image) ?? UNCLAIMED
      const writers = writersOf(image)
      const others = found.filter((one) => !hasStamp(writers, one))
      const dismissal = isTakeOver && dismissalOf(others)
      const rival = others.find((one) => !hasStamp((dismissal || old).dismissed, one))
      const claim: StoreClaim = {
        ...old,
        ...(!isSameStore && newStore),
        ...dismissal,
        sequence: old.sequence + 1,
        // A copy keeps the interval of its original for as long as that may be running.
        intervalMs: Math.max(this.#intervalMs, this.mayDelete && !rival ? 0 : old.intervalMs),
        rivalClaim: rival === undefined ? null : renewalKey(namespace, rival),
      }
      const result = { storeId: claim.storeId, sequence: claim.sequence, writerId: this.#writerId }
      const isMoved = namespace !== (namespaceOf(image) ?? tier.clusterId)
      const moves = isMoved ? [namespaceRecord(namespace)] : []
      return { records: [...moves, claimRecord(claim), ...stampRecords(image, result)], result }
    })
    this.#logRival(before)
    return renewal
  }

  /** Keeps the previous renewal too, so that a listing that overlaps the new one finds either. */
  async #deleteOld(namespace: string, found: readonly Renewal[], keptSequence: number) {
    const writers = writersOf(this.#image)
    const oldestFirst = found.filter((one) => hasStamp(writers, one)).sort(bySequence)
    const lastOfWriters = new Map(oldestFirst.map((one) => [one.writerId, one]))
    const kept = [...lastOfWriters.values()].sort(bySequence).slice(-KEPT_WRITERS)
    for (const one of oldestFirst) {
      const isOwn = one.writerId === this.#writerId || this.mayDelete
      if (!isOwn || one.sequence >= keptSequence || kept.includes(one)) continue
      // The next renewal tries again.
      await this.#deps.tier.bucket.delete(renewalKey(namespace, one)).catch(failureOf)
    }
  }

  /** Asks the brokers whether their store has the last renewal. */
  async #poll(): Promise<void> {
    const { calls, tier } = this.#deps
    const image = this.#image
    const { storeId, storedSequence, storedWriterId } = claimOf(image)!
    const backupId = this.#newestBackupId()
    const request = { namespace: tier.namespace, storeId, storedSequence, storedWriterId, backupId }
    const responses = new Map<number, unknown>()
    const ask = async (id: number) =>
      responses.set(id, await calls.call(id, 'findClaim', request).catch(failureOf))
    await Promise.all([...image.brokers.values()].map(({ id, isFenced }) => isFenced || ask(id)))
    await this.#change((claim, current) => {
      if (claim.storeId !== storeId) return claim
      // A broker that is down, or cannot reach its store, keeps the state that it had.
      const proven: Record<number, number> = {}
      for (const id of current.brokers.keys()) {
        const response = responses.get(id)
        const epoch = response === true ? image.brokers.get(id)!.epoch : claim.witnesses[id]
        if (response !== false && epoch !== undefined) proven[id] = epoch
      }
      const isComplete = unprovenBrokers(current, { ...claim, witnesses: proven }).length === 0
      return { ...claim, witnesses: proven, isEstablished: claim.isEstablished || isComplete }
    })
  }

  async #change(change: (claim: StoreClaim, image: MetadataImage) => StoreClaim): Promise<void> {
    const before = claimOf(this.#image)
    await this.#deps.member.controller.decide(({ image }) => {
      const old = claimOf(image)!
      const claim = change(old, image)
      const isSame = JSON.stringify(claim) === JSON.stringify(old)
      return { records: isSame ? [] : [claimRecord(claim)], result: undefined }
    })
    this.#logRival(before)
  }

  #logRival(before: StoreClaim | undefined): void {
    const key = rivalOf(claimOf(this.#image))
    if (key === undefined || rivalOf(before) !== undefined) return
    const message = "Another cluster writes to this cluster's directory; deleting no more objects"
    this.#deps.logger.error(message, { event: 'tier.store_contested', key })
  }

  /**
   * Whether the cluster needs a new directory, because the present one has only the data of another
   * cluster with its ID. `found` are the renewals in that directory.
   */
  async #mustMove(found: readonly Renewal[]): Promise<boolean> {
    const { bucket, namespace } = this.#deps.tier
    const writers = writersOf(this.#image)
    let hasData = found.some((one) => !hasStamp(writers, one))
    // A cluster that has restored a topic before its first claim was upgraded. It moves only for
    // another cluster's claim, because it already uses this directory.
    const image = this.#image
    const hasRestored = image.topics.values().some(({ partitions }) => partitions[0]?.restore)
    if (hasRestored && !hasData && !claimOf(image)) return false
    for (const backup of await listBackups(bucket, namespace)) {
      hasData ||= backup.topicCount > 0 || backup.error !== undefined
      const catalog = await readCatalog(bucket, nameOf(backup)).catch((error: unknown) => {
        if (!isObjectError(error)) throw error
      })
      if (catalog?.topics.some(({ id }) => knowsTopic(this.#image, id))) return false
    }
    let lastId = ''
    for await (const key of bucket.list(`${namespace}/`)) {
      const [, topicId = lastId] = /^[^/]+\/(?:copies\/)?([\w-]{22})\/\d+\//.exec(key) ?? []
      if (topicId === lastId) continue
      if (knowsTopic(this.#image, topicId)) return false
      hasData = true
      lastId = topicId
    }
    return hasData
  }
}

const bySequence = (one: Stamp, other: Stamp): number => one.sequence - other.sequence

function dismissalOf(others: readonly Stamp[]) {
  const oldestFirst = others.toSorted(bySequence)
  return {
    dismissed: Object.fromEntries(oldestFirst.map((one) => [one.writerId, one.sequence])),
    rivalUpload: null,
  }
}
