import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import { startCluster } from '../../testing/cluster.ts'

const plans = topic('plans', { key: string, value: string })
const OPTIONS = { group: 'billing', deadLetter: 'dead' }

describe("a replay of a consumer's dead letters", () => {
  for (const policy of ['compact', 'delete']) {
    it(`neither overwrites a newer row nor restores an erased key (${policy})`, async () => {
      const topics = [{ name: 'plans', configs: { 'cleanup.policy': policy } }]
      await using nodes = await startCluster({ nodes: 1, topics })
      let failed = 0
      const log = (_: string, { event }: { event: string }) => {
        if (event === 'client.dead_lettered') failed++
      }
      await using client = await connect({ brokers: nodes.brokers, log })
      await client.send(plans, [
        { key: 'ann', value: 'free' },
        { key: 'bob', value: 'free' },
        { key: 'ann', value: 'pro' },
        { key: 'bob', value: null },
      ])
      const consumer = await client.consume(plans, OPTIONS, ({ value }) => {
        assert.notEqual(value, 'free')
      })
      await until('both rows have failed', () => failed === 2)
      await consumer.close()
      const { replayDeadLetters } = client.admin
      for (const more of [{}, { allowUnverified: true }]) {
        const rejection = { code: 'conflict', message: /only a queue.*handler/ }
        await assert.rejects(replayDeadLetters(plans, { ...OPTIONS, ...more }), rejection)
      }
      const words = `queue replay plans -g billing --dead-letter dead -b ${nodes.bootstrap}`
      const command = promisify(execFile)(process.execPath, [PROGRAM, ...words.split(' ')])
      await assert.rejects(command, /only a queue/)
      const keys: string[] = []
      await replayDeadLetters(plans, { ...OPTIONS, handler: ({ key }) => keys.push(key!) })
      assert.deepEqual(keys.sort(), ['ann', 'bob'])
      assert.equal((await Array.fromAsync(client.read(plans, { until: 'latest' }))).length, 4)
    })
  }
})
