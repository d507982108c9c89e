/** A node whose file has other defaults than the rest deletes nothing that they would keep. */
import assert from 'node:assert/strict'
import { settingsDiffer } from '../../../node/health/rules/node-state.ts'
import { Operated } from './operated-cluster.ts'

describe('chaos-tests/sim: nodes with different defaults', () => {
  it('keeps the longest retention, names the setting, and follows a rolling change', () => {
    const retentionMs = new Map([1, 2].map((id) => [id, '3600000']))
    const settingsOf = (id: number) => ({
      'log.retention.check.interval.ms': '500',
      'log.retention.ms': retentionMs.get(id) ?? '2000',
    })
    const play = async (all: Operated) => {
      const findings = (id: number) => [
        ...settingsDiffer(id, all.node(id).running!.member.disagreements),
      ]
      await all.make('orders', [3, 1, 2])
      const values = await all.write('orders', 5)
      for (const id of [1, 2]) {
        await all.runFor(20_000)
        assert.deepEqual(await all.read('orders'), values)
        assert.match(findings(3)[0]!.title, /log\.retention\.ms/)
        assert.deepEqual(findings(2), [])
        retentionMs.delete(id)
        all.kill(id)
        await all.start(id)
      }
      await all.runFor(20_000)
      assert.deepEqual([await all.read('orders'), findings(3)], [[], []])
    }
    return Operated.play('defaults', play, { nodes: 3, settingsOf })
  })
})
