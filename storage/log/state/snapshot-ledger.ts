/** After this many producers have expired, a snapshot keeps a restart from restoring them. */
const EXPIRATIONS_MAX = 100
/** They must also be this share of the rest, because a snapshot rewrites every producer. */
const EXPIRED_SHARE = 0.25

/** Tracks which producer snapshots of a log are current, and which can be deleted. */
export class SnapshotLedger {
  /** The offset of the newest snapshot file, or -1 if none is known to be current. */
  newestOffset = -1
  #unsavedExpirations = 0
  #keptProducers = 0
  /** The offsets of the snapshots that were not written by a roll, in ascending order. */
  #loose: number[] = []

  get isOutdated(): boolean {
    return (
      this.#unsavedExpirations >= Math.max(EXPIRATIONS_MAX, EXPIRED_SHARE * this.#keptProducers)
    )
  }

  onExpired(expiredCount: number, keptCount: number): void {
    this.#unsavedExpirations += expiredCount
    this.#keptProducers = keptCount
  }

  forgetIfOutdated(): void {
    if (this.isOutdated) this.newestOffset = -1
  }

  /** A `kept` snapshot stays as long as its segment. Any other is deleted once it is superseded. */
  onSaved(offset: number, kind: 'kept' | 'checkpoint'): void {
    this.newestOffset = offset
    if (kind === 'kept') return
    this.#unsavedExpirations = 0
    if (!this.#loose.includes(offset)) this.#loose.push(offset)
  }

  /** Removes and returns the snapshots older than the one that crash recovery would use. */
  takeSuperseded(recoveryPoint: number): number[] {
    const needed = this.#loose.findLastIndex((offset) => offset <= recoveryPoint)
    return this.#loose.splice(0, Math.max(0, needed))
  }

  onTruncated(endOffset: number): void {
    if (this.newestOffset > endOffset) this.newestOffset = -1
    this.#loose = this.#loose.filter((offset) => offset <= endOffset)
  }
}
