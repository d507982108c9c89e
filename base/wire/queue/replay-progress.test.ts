import assert from 'node:assert/strict'
import { ReplayProgress } from './replay-progress.ts'

describe('base/wire/queue/replay-progress', () => {
  it('merges single replays with each other and with the committed offset', () => {
    const progress = [12, 7, 10, 11, 7].reduce((all, one) => all.with(one), ReplayProgress.of())
    assert.deepEqual(progress.toCommit(), { committedOffset: 0, committedMetadata: '7,10-12' })
    assert.deepEqual(progress.withAllBelow(7).toCommit(), {
      committedOffset: 8,
      committedMetadata: '10-12',
    })
    assert.equal(progress.withAllBelow(11).withAllBelow(3).offset, 13)
  })

  it('keeps the mark of a key until the committed offset has passed it', () => {
    const [a, b] = [Buffer.from('a'), Buffer.from('b')]
    const commit = ReplayProgress.of().withKeyBelow(a, 9).withKeyBelow(a, 4).with(20).toCommit()
    // The ID of the key is part of the stored format.
    assert.equal(commit.committedMetadata, '20,pszmwjspk8:9')
    const progress = ReplayProgress.of({ ...commit, metadata: commit.committedMetadata })
    assert.deepEqual(
      [progress.has(8, a), progress.has(9, a), progress.has(8, b)],
      [true, false, false],
    )
    assert.equal(progress.withAllBelow(9).toCommit().committedMetadata, '20')
  })

  it('reads a commit, and ignores metadata that another tool wrote', () => {
    const replayed = (metadata: string | null) => {
      const progress = ReplayProgress.of({ committedOffset: 1, metadata })
      return [0, 1, 2, 3, 4, 5, 6, 7].filter((offset) => progress.has(offset, null))
    }
    assert.deepEqual(replayed('2,4-6'), [0, 2, 4, 5, 6])
    assert.deepEqual(replayed('reset by 3'), [0])
    assert.deepEqual(replayed(null), [0])
  })
})
