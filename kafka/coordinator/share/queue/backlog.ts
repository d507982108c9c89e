/** The expired segments that a partition keeps for its jobs, and the limit on their size. */
import type { HeldSegment } from '../../../../storage/log/retention.ts'
import type { Progress } from './progress.ts'

export class Backlog {
  /** The segments that retention last kept, including those that only delayed jobs need. */
  held: readonly HeldSegment[] = []
  /** Undefined until the progress of the groups is known, and if retention keeps no jobs. */
  unfinished: Pick<Progress, 'startOffset' | 'slowestGroup'> | undefined

  get heldBytes(): number {
    return this.#bytesFrom(0)
  }

  /** The size of the held segments from the oldest unfinished job on. */
  get bytes(): number {
    return this.unfinished === undefined ? 0 : this.#bytesFrom(this.unfinished.startOffset)
  }

  /** Returns the error message for new jobs, or undefined if the backlog is within the limit. */
  whyFull(topic: string, partition: number, bytesMax: number): string | undefined {
    if (this.bytes <= bytesMax) return undefined
    const group = this.unfinished?.slowestGroup
    const [cause, remedy] =
      group === undefined
        ? ['No share group has started on the jobs', 'Start a worker']
        : [`Share group ${group} has not finished the jobs`, 'Start its workers, delete the group']
    return (
      `${cause} in partition ${partition} of queue ${topic}, which exceed their retention by ` +
      `more than queue.retention.hold.bytes (${bytesMax}). ${remedy}, or raise that limit.`
    )
  }

  #bytesFrom(offset: number): number {
    return this.held.reduce((sum, one) => sum + (one.nextOffset > offset ? one.sizeBytes : 0), 0)
  }
}
