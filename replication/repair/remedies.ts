/**
 * Carries out the remedies that the table in storage/log/integrity/doubts.ts chooses for a replica:
 * for each new doubt, and for all of them whenever the replica's role or its ISR changes.
 */
import { type Remedy, RULES } from '../../storage/log/integrity/doubts.ts'
import type { CorruptRange } from '../../storage/log/partition-log.ts'
import type { LogEnd } from '../follower/truncation.ts'
import type { FollowLink, Replica, ReplicaDeps } from '../role.ts'
import { RangeRepair } from './range-repair.ts'
import { TailRepair } from './tail-repair.ts'

interface RemedyOwner extends Replica {
  readonly end: LogEnd
  readonly following: { readonly link: FollowLink | undefined }
  wake(): void
}

export class Remedies {
  readonly #owner: RemedyOwner
  readonly #deps: ReplicaDeps
  /** Few replicas ever need a repair, so both are created on first use. */
  #range: RangeRepair | undefined
  #tail: TailRepair | undefined

  constructor(owner: RemedyOwner, deps: ReplicaDeps) {
    this.#owner = owner
    this.#deps = deps
  }

  #rangeRepair(): RangeRepair {
    this.#range ??= new RangeRepair(this.#owner, this.#deps, () => {
      this.#owner.wake()
      this.#owner.reads.wake()
    })
    return this.#range
  }

  get isRestoringTail(): boolean {
    return this.#tail?.isRunning === true
  }

  /** The ranges that may be dropped if no replica has an intact copy. */
  get skippable(): readonly CorruptRange[] {
    return this.#range?.skippable ?? []
  }

  allowSkipping(ranges: readonly CorruptRange[]): void {
    const known = this.skippable
    if (known.length === 0 && ranges.length === 0) return
    this.#rangeRepair().skippable = ranges
    for (const range of ranges) {
      const { fromOffset, toOffset } = range
      if (known.some((one) => one.fromOffset === fromOffset && one.toOffset === toOffset)) continue
      // No reader may have come across the corruption since this node started.
      this.#owner.log.integrity.suspectRange(range)
    }
    if (ranges.length > 0) this.#rangeRepair().start()
  }

  /** Called when the replica first learns its leader epoch, before it leads or follows. */
  begin(): void {
    const { log, leaderEpoch } = this.#owner
    if (log.latestEpoch > leaderEpoch) log.integrity.report({ kind: 'epoch-ahead' })
    log.integrity.onDoubt = (kind) => this.#start(RULES[kind][this.#role])
    this.applyAll()
    // Stale producer state can outlast the doubt about its hole.
    if (log.repair.isNeeded) this.#start('repair-range')
  }

  /** Called once the replica leads. The CRC does not cover epochs, so they may be corrupt. */
  onLeading(): void {
    const { log, leaderEpoch } = this.#owner
    if (log.latestEpoch <= leaderEpoch) return
    const fromOffset = log.endOffsetForEpoch(leaderEpoch).endOffset
    log.integrity.report({ kind: 'future-epochs' })
    log.integrity.report({ kind: 'unrepairable', fromOffset })
  }

  applyAll(): void {
    const { integrity } = this.#owner.log
    if (integrity.doubts.length === 0) return
    for (const remedy of integrity.remedies(this.#role)) this.#start(remedy)
  }

  get #role() {
    return this.#owner.state === 'leading' ? 'leader' : 'follower'
  }

  #start(remedy: Remedy): void {
    const { state, isr, log } = this.#owner
    if (state === 'closed' || state === 'failed') return
    switch (remedy) {
      case 'repair-range':
        this.#rangeRepair().start()
        break
      case 'restore-tail':
        this.#tail ??= new TailRepair(this.#owner, this.#deps)
        if (this.#tail.isRunning) this.#tail.wake()
        else this.#owner.end.repair(() => this.#tail!.run())
        break
      case 'refetch':
        // The follower leaves the ISR, and then calls `LogEnd.dropForRefetch`.
        this.#owner.following.link?.onRefetch()
        break
      case 'hand-over':
        if (isr.length > 1) void this.#deps.onImpairment(this.#owner, 'damaged')
        break
      case 'accept':
        void log.integrity.onApplied('leader', remedy)
        break
      case 'catch-up':
        // The controller has nothing left to learn about a replica that is in sync again.
        if (isr.includes(this.#deps.nodeId))
          void log.integrity.onApplied('follower', remedy, 'report')
        break
      case 'compare-and-refetch': // The fetcher checks `needsRefetch` once the leader responds.
      case 'keep-copies': // See `admit` and `Partition.copyRange`.
      case 'reject-writes': // Appends and subscriptions check `rejectsWrites`.
      case 'report': // See node/replicas/replica-evidence.ts.
      case 'object': // The truncation that raised the doubt waits (follower/objection.ts).
      case 'await-copy': // The log is not open (node/replicas/unreadable-logs.ts).
      case 'stay-offline':
        break
      default:
        remedy satisfies never
    }
  }

  close(): void {
    const { integrity } = this.#owner.log
    integrity.onDoubt = undefined
    integrity.settle('storage-failed') // The log may be assigned to this node again.
    this.#range?.stop()
    this.#tail?.stop()
  }
}
