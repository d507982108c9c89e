/** Scriptable controllers and quorums for tests. */
import { FakeController } from '../../../kafka/api/testing/fake-controller.ts'
import { EMPTY_IMAGE, type MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { NotLeaderError } from '../../../kafka/metadata/quorum/quorum.ts'

/** A quorum as one node sees it. */
export class ScriptedQuorum {
  image: MetadataImage = { ...EMPTY_IMAGE, clusterId: 'cluster' }
  leaderId = -1
  leaderEpoch = 1
  /** If false, no majority responds. */
  isConfirmed = true
  onReadIndex: () => void = () => {}
  readonly waits: number[] = []
  /** Number of log records that are not in the image yet. */
  unapplied = 0
  #onApplied: (() => void)[] = []

  get nextOffset(): number {
    return this.image.offset + 1 + this.unapplied
  }

  readIndex(): Promise<number> {
    this.onReadIndex()
    if (this.isConfirmed) return Promise.resolve(this.image.offset)
    return Promise.reject(new NotLeaderError('no majority answers'))
  }

  whenApplied(offset: number): Promise<void> {
    this.waits.push(offset)
    return new Promise((resolve) => {
      const look = () => {
        if (this.image.offset >= offset) resolve()
        else this.#onApplied.push(look)
      }
      look()
    })
  }

  apply(image: MetadataImage): void {
    this.image = image
    const waiting = this.#onApplied
    this.#onApplied = []
    for (const look of waiting) look()
  }
}

/** A controller that throws NotLeaderError for every request that the test has not scripted. */
export const elsewhere = () => new FakeController((name) => new NotLeaderError(`no ${name} here`))
