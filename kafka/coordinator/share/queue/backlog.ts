/** The expired segments that a partition keeps for its jobs, and the limit on their size. */
import type { HeldSegment } from '../../../../storage/log/retention.ts'
import { HeldBytes, type HeldBytesDeps, sizeOfSegments } from './held-bytes.ts'
import type { Progress } from './progress.ts'

export class Backlog {
  /** The segments that retention last kept, including those that only delayed jobs need. */
  held: readonly HeldSegment[] = []
  /** Undefined until the progress of the groups is known, and if retention keeps no jobs. */
  unfinished: Pick<Progress, 'startOffset' | 'slowestGroup' | 'groupIds'> | undefined
  readonly counts: HeldBytes

  constructor(deps: HeldBytesDeps) {
    this.counts = new HeldBytes(deps)
  }

  get heldBytes(): number {
    return sizeOfSegments(this.held)
  }

  /** The size of the unfinished jobs in the held segments. */
  get bytes(): number {
    return this.unfinished === undefined ? 0 : this.counts.from(this.unfinished.startOffset)
  }

  /** Returns the error message for new jobs, or undefined if the backlog is within the limit. */
  whyFull(topic: string, partition: number, bytesMax: number): string | undefined {
    if (this.bytes <= bytesMax) return this.counts.whyUnremoved()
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
}
