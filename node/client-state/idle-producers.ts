/** Forgets idle producers as a last resort, in the partitions that have the most (decision 47). */
import { Slices } from '../../base/slices.ts'
import type { World } from '../../base/world.ts'
import type { Partition } from '../../replication/partition.ts'
import type { Partitions } from '../replicas/partitions.ts'

/** A partition with fewer producers keeps them all, so that only topics with churn are affected. */
const FEW_PRODUCERS = 100
/** Time is measured, and producers are forgotten, in this many steps. */
const STEPS = 16

/**
 * A producer may retry until its batch is acknowledged, however long that takes. So its idle time
 * runs only while the partition acknowledges writes.
 */
class IdleTime {
  /** The producers that were last active before this time have been idle for long enough. */
  idleToMs = Number.NEGATIVE_INFINITY
  #highWatermark = -1
  #writableMs = 0
  /** The times at which the last steps ended. */
  readonly #stepsMs: number[] = []

  addSecond(partition: Partition, nowMs: number, idleMs: number): void {
    const { highWatermark, log, leaderId, isr, minIsr, lease } = partition
    const isStalled = highWatermark === this.#highWatermark && highWatermark < log.logEndOffset
    this.#highWatermark = highWatermark
    if (isStalled || leaderId < 0 || isr.length < minIsr || lease.isLongExpired) return
    this.#writableMs += Math.min(1000, idleMs)
    for (; this.#writableMs >= idleMs / STEPS; this.#writableMs -= idleMs / STEPS) {
      if (this.#stepsMs.push(nowMs) > STEPS) this.idleToMs = this.#stepsMs.shift()!
    }
  }
}

/** Returns the limit to which the largest counts must shrink to give up `excess` in all. */
export function keptCount(counts: readonly number[], excess: number): number {
  const descending = counts.toSorted((a, b) => b - a)
  let left = -excess
  for (const [index, count] of descending.entries()) {
    left += count
    if (left / (index + 1) >= (descending[index + 1] ?? 0)) return left / (index + 1)
  }
  return 0
}

/** The topics with the most producers give way, and within each the partitions with the most. */
function keptByTopic(partitions: readonly Partition[], excessShare: number): Map<string, number> {
  const topics = Array.from(
    Map.groupBy(partitions, ({ topic }) => topic),
    ([topic, ofTopic]) => {
      return { topic, counts: ofTopic.map(({ log }) => log.producers.size) }
    },
  )
  const totals = topics.map(({ counts }) => sum(counts))
  const kept = keptCount(totals, excessShare * sum(totals))
  return new Map(topics.map(({ topic, counts }) => [topic, keptCount(counts, sum(counts) - kept)]))
}

export class IdleProducers {
  forgottenCount = 0
  /** True until `idleMs` after a producer was last forgotten. */
  isForgetting = false
  readonly fewCount: number
  readonly #world: Pick<World, 'clock' | 'sizeDivisor'>
  readonly #partitions: Pick<Partitions, 'all'>
  #times = new Map<Partition, IdleTime>()
  #reportUntilMs = Number.NEGATIVE_INFINITY
  #isRunning = false

  constructor(world: Pick<World, 'clock' | 'sizeDivisor'>, partitions: Pick<Partitions, 'all'>) {
    this.fewCount = FEW_PRODUCERS / (world.sizeDivisor ?? 1)
    this.#world = world
    this.#partitions = partitions
  }

  /** Called once per second, with the partitions that have more than `fewCount` producers. */
  async sample(
    crowded: Partition[],
    usedBytes: number,
    maxBytes: number,
    idleMs: number,
  ): Promise<void> {
    const { clock, sizeDivisor = 1 } = this.#world
    this.#times = new Map(crowded.map((one) => [one, this.#times.get(one) ?? new IdleTime()]))
    for (const [partition, time] of this.#times) time.addSecond(partition, clock.nowMs(), idleMs)
    this.isForgetting = clock.monotonicMs() <= this.#reportUntilMs
    if (this.#isRunning || usedBytes <= maxBytes / sizeDivisor) return
    this.#isRunning = true
    const partitions = [...this.#partitions.all()].filter(({ log }) => log.producers.size > 0)
    await new Slices(clock).each(partitions, ({ log }) => log.producers.pack())
    const packedBytes = sum(partitions.map(({ log }) => log.producers.sizeBytes))
    const kept = keptByTopic(partitions, 1 - maxBytes / sizeDivisor / packedBytes)
    for (const [{ topic, log }, { idleToMs }] of this.#times) {
      // The clock may have been set back since the step ended.
      const lastMs = Math.min(idleToMs, clock.nowMs() - idleMs)
      for (
        let step = STEPS;
        step > 0 && log.producers.size > Math.max(this.fewCount, kept.get(topic)!);
        step--
      ) {
        const { idleSinceMs } = log.producers
        if (idleSinceMs > lastMs) break
        const count = await log.upkeep.expireProducers(idleSinceMs + (lastMs - idleSinceMs) / step)
        this.forgottenCount += count
        if (count > 0) this.#reportUntilMs = clock.monotonicMs() + idleMs
      }
    }
    this.#isRunning = false
  }
}

const sum = (values: readonly number[]) => values.reduce((total, value) => total + value, 0)
