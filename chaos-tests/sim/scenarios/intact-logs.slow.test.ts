/** Ordinary maintenance never makes an intact log look corrupt. */

import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { story } from './crash-stories.ts'

describe('chaos-tests/sim: an intact log', () => {
  story('passes every verification while the cleaner swaps its segments', async (topic, all) => {
    await topic.write(12, 2, 2)
    const replica = topic.replica(1)!
    const { topicId, index: partition, logEndOffset: toOffset, log } = replica
    all.node(1).host.disk.latencyUs = (operation) => (operation.startsWith('sync') ? 5000 : 2000)
    const states = new Set<string>()
    const verify = async () => {
      while (log.sizeBytes() > 8000 && states.size < 2) {
        const request = { topicId, partition, fromOffset: 0, toOffset, isVerifyOnly: true }
        states.add((await replica.copyRange(request)).state)
        await delay(all.node(1).host.world.clock, 1)
      }
    }
    await topic.configure({ 'cleanup.policy': 'compact', 'min.cleanable.dirty.ratio': '0' })
    await all.ask(Promise.all([verify(), verify()]))
    assert.deepEqual([...states], ['INTACT'])
  })
})
