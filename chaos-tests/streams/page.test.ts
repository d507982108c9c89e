/** Checks that the examples of docs/build/streams.md compile and behave as documented. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { startCluster } from '../../testing/cluster.ts'
import { Client } from './client.ts'
import { compileExamples } from './examples.ts'

describe('docs/build/streams.md', () => {
  let folder = ''

  before(() => {
    folder = compileExamples()
  })
  after(() => rmSync(folder, { recursive: true, force: true }))

  function start(name: string, bootstrap: string) {
    const args = [join(folder, `${name}.mjs`), bootstrap]
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
    const ended = once(child, 'close')
    const end = async () => {
      child.kill('SIGTERM')
      await ended
    }
    return { child, end }
  }

  it('the shop example sums what users spend', async () => {
    await using nodes = await startCluster()
    const client = new Client(nodes.brokers)
    const order = (user: string, amount: number) => [user, { user, amount }] as const
    await client.send('orders', [order('ann', 700), order('bob', 1), order('ann', 301)])
    const program = start('shop', nodes.bootstrap)
    try {
      assert.deepEqual(await client.read('vips', 1), [['ann', { spent: 1001 }]])
    } finally {
      await program.end()
      await client.close()
    }
  })

  it('the spend example prints what users spend each minute', async () => {
    await using nodes = await startCluster()
    const client = new Client(nodes.brokers)
    await client.send('orders', [['1', { user: 'ann', amount: 7 }]])
    const program = start('spend', nodes.bootstrap)
    try {
      const [line] = await once(createInterface(program.child.stdout!), 'line')
      assert.match(String(line), /^ann \d+0000 7$/)
    } finally {
      await program.end()
      await client.close()
    }
  })

  it('the example test passes', () => {
    const args = [join(folder, 'test.mjs')]
    const { status, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
    assert.equal(status, 0, stderr)
  })
})
