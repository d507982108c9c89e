/** Tests the internal topics (changelog and repartition topics) that operators need. */
import assert from 'node:assert/strict'
import { app, string, topic } from '../app.ts'
import { ownTopics } from './topics.ts'

const words = topic('words', { key: string, value: string })

describe('libraries/streams/graph/topics', () => {
  it('match the partition count of their upstream input, even in a cyclic topology', () => {
    const circle = app('circle', (t) => {
      const once = t.stream(words).keyBy('once', (word) => word, string)
      once.merge(once.keyBy('again', (word) => word.slice(1), string)).count('counts')
    })
    const partitions = ownTopics(circle, (name) => (name === 'words' ? 4 : undefined)).map(
      ({ name, partitions }) => [name, partitions],
    )
    assert.deepEqual(partitions, [
      ['circle-counts-waiting-changelog', 4],
      ['circle-counts-changelog', 4],
      ['circle-once-repartition', 4],
      ['circle-again-repartition', 4],
    ])
  })
})
