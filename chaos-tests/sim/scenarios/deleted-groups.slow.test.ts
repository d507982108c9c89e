/** A broker is offline while a group is deleted, for longer than tombstones are retained. */
import assert from 'node:assert/strict'
import { deleteGroups } from '../../../base/wire/messages/42-delete-groups.ts'
import { electLeaders } from '../../../base/wire/messages/43-elect-leaders.ts'
import { check } from '../../../libraries/client/errors.ts'
import { Operated } from './operated-cluster.ts'

const IDS = [1, 2, 3]
const OFFSETS = '__consumer_offsets'
/** Rolls segments every second, compacts them immediately, and retains tombstones for 1 s. */
const FAST_COMPACTION = {
  'offsets.topic.num.partitions': '1',
  'log.roll.ms': '1000',
  'log.retention.check.interval.ms': '500',
  'log.cleaner.backoff.ms': '500',
  'log.cleaner.min.cleanable.ratio': '0',
  'log.cleaner.delete.retention.ms': '1000',
}

/** The checkpoint interval. Compaction does not go past the last checkpoint. */
const CHECKPOINT_MS = 5000

/** Keeps committing offsets, so that compaction keeps running. */
async function keepCommitting(all: Operated, rounds: number): Promise<void> {
  for (let i = 0; i < rounds; i++) {
    await all.commit('other', 'orders', i)
    await all.cluster.sim.runFor(CHECKPOINT_MS)
  }
}

async function lead(all: Operated, id: number): Promise<void> {
  await all.moved(OFFSETS, [id, ...IDS.filter((other) => other !== id)])
  const topicPartitions = [{ topic: OFFSETS, partitions: [0] }]
  const request = { electionType: 0, topicPartitions, timeoutMs: 5000 }
  await all.withClient((client) => client.request(undefined, electLeaders, request))
  await all.until(`${id} leads`, () => all.partition(OFFSETS)?.leader === id)
}

describe('chaos-tests/sim: deleted groups', () => {
  it('do not reappear when a broker that was offline becomes their coordinator', async () => {
    const play = async (all: Operated) => {
      await all.make('orders', IDS)
      await all.commit('gone', 'orders', 1)
      await all.commit('kept', 'orders', 1)
      await lead(all, 1)
      all.kill(3)
      await all.withCoordinator('gone', async (link) => {
        const body = { groupsNames: ['gone'] }
        const { results } = await link.ask(deleteGroups, () => body, { timeoutMs: 10_000 })
        check(results[0]!.errorCode, 'gone')
      })
      await keepCommitting(all, 6)
      await all.start(3)
      await all.until('all are in sync', () => all.partition(OFFSETS)?.isr.length === 3)
      await keepCommitting(all, 3)
      await lead(all, 3)
      assert.equal(await all.committed('gone'), undefined)
      assert.equal(await all.committed('kept'), 1)
    }
    await Operated.play('deleted groups', play, { nodes: 3, settingsOf: () => FAST_COMPACTION })
  })
})
