/** Tests that a stream application follows its state to a mirror and back. */
import assert from 'node:assert/strict'
import { SEED } from '../../base/testing/test-run.ts'
import { deleteGroup } from '../../libraries/client/admin/groups.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { Run } from '../../libraries/streams/run/run.ts'
import type { Party } from '../mirror/party.ts'
import { runCommand } from '../mirror/sim-commands.ts'
import { SimPair } from '../mirror/sim-pair.ts'

const meter = app('meter', (t) => {
  const usage = t.stream(topic('usage', { key: string, value: json<number>() }))
  return { sums: usage.keyBy('by-key', () => 'all', string).count('sums') }
})

describe('a stream application on a mirrored cluster', () => {
  it('continues after the promotion and after the way back, but not without offsets', () =>
    SimPair.play(SEED, 1, async (pair) => {
      let total = 0
      const count = async (party: Party) => {
        const records = [...'abcde'].map((key) => ({
          key: Buffer.from(key),
          value: Buffer.from('1'),
        }))
        await new Producer(party.cluster).send('usage', records)
        total += records.length
        const { clock, network, disk, kv, random } = pair.cluster.clientWorld('app')
        const run = new Run(new Cluster({ clock, network }, party.cluster.options), meter, {
          guarantee: 'exactly-once',
          commitEveryMs: 100,
          sessionTimeoutMs: 10_000,
          log: () => {},
          disk: { disk, kv, random, root: '/state', host: 'app' },
        })
        try {
          await run.start()
          await pair.pause(5000)
          assert.equal(await run.queries.storesOf(meter.made).sums.get('all'), total)
        } finally {
          await run.close()
        }
      }
      await createTopic(pair.source.cluster, 'usage', 1, {})
      await count(pair.source)
      await runCommand(pair, { command: 'create', topics: ['usage', 'meter-*'] })
      await count(pair.source)
      await runCommand(pair, { command: 'promote' })
      await count(pair.here)
      await runCommand(pair, { command: 'back' })
      await count(pair.source)
      await deleteGroup(pair.source.requests, 'meter')
      await assert.rejects(count(pair.source), /streams resume meter/)
    }))
})
