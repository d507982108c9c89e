/** Tests the input, output and state of `odradek/streams` on real nodes under failures. */
import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { realClock } from '../../base/real/clock.ts'
import { until } from '../../base/testing/until.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'
import { Client } from './client.ts'

interface Order {
  user: string
  amount: number
}
const orders = topic('orders', { key: string, value: json<Order>() })
const vips = topic('vips', { key: string, value: json<{ spent: number }>() })

describe('chaos-tests/streams: each', () => {
  let nodes: TestCluster
  let client: Client

  before(async () => {
    const settings = { 'num.partitions': 3, 'group.min.session.timeout.ms': 1000 }
    nodes = await startCluster({ settings })
    client = new Client(nodes.brokers)
  })
  after(async () => {
    await client.close()
    await nodes.stop()
  })

  it('runs the first example of docs/build/streams.md', async () => {
    const lines: string[] = []
    const shop = app('shop', (t) => {
      const options = { state: json<number>(), attempts: 5, deadLetter: 'orders-dead' }
      t.each('spending', orders, options, async (order, { key, state, send }) => {
        const spent = (state.get() ?? 0) + order.amount
        state.set(spent)
        if (spent >= 1000) send(vips, key, { spent })
      })
    })
    await client.send('orders', [
      ['ann', { user: 'ann', amount: 600 }],
      ['bob', { user: 'bob', amount: 300 }],
      ['ann', { user: 'ann', amount: 500 }],
    ])
    await using running = await shop.start({
      brokers: nodes.bootstrap,
      log: (line, { event }) => lines.push(`${event} ${line}`),
    })
    assert.deepEqual(await client.read('vips', 1), [['ann', { spent: 1100 }]])
    await running.close()
    assert.match(lines.join(), /streams\.assigned .*orders-0, orders-1, orders-2/)
  })

  it('stays in its group while a function hangs, and can still close and hand over', async () => {
    const ping = topic('pings', { key: string, value: json<number>() })
    const pong = topic('pongs', { key: string, value: json<number>() })
    const forever = new Promise<void>(() => {})
    let isStuck = true
    const hang = app('hang', (t) => {
      t.each('answer', ping, {}, async (value, { key, send }) => {
        if (key === 'stuck' && isStuck) await forever
        send(pong, key, value)
      })
    })
    await client.send('pings', [['stuck', 1]])
    const lines: string[] = []
    const options = { brokers: nodes.bootstrap, log: (line: string) => lines.push(line) }
    const first = await hang.start({ ...options, sessionTimeout: '3s' })
    const rebalances = async () => /rebalances_total\S+ (\d+)/.exec(await first.metrics())![1]
    const before = await rebalances()
    await delay(realClock, 4500) // The handler hangs for longer than the session.
    const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
    await client.send(
      'pings',
      keys.map((key) => [key, 2]),
    )
    // Only other partitions produce results; the one with the hanging record is blocked.
    await client.read('pongs', 3)
    assert.equal(await rebalances(), before, lines.join())
    isStuck = false
    await first.close()
    await using _ = await hang.start(options)
    const found = await client.read('pongs', keys.length + 1)
    assert.deepEqual(found.map(([key]) => key).sort(), [...keys, 'stuck'])
  })

  it('fails with a UserError on invalid brokers, or a missing or deleted topic', async () => {
    const lost = app('lost', (t) => t.each('read', topic('lost', { value: string }), {}, () => {}))
    const log = () => {}
    await assert.rejects(lost.start({ brokers: nodes.bootstrap, log }), {
      name: 'UserError',
      message: /^topic lost, which read reads, does not exist .* topic create lost/,
    })
    await assert.rejects(
      lost.start({ brokers: 'here', log }),
      /brokers must be a list of 'HOST:PORT'/,
    )
    await client.send('lost', [['k', 1]])
    const running = await lost.start({ brokers: nodes.bootstrap, log })
    await client.remove('lost')
    await assert.rejects(running.finished, /^UserError: topic lost, .* does not exist/)
  })

  it('takes over immediately from a process that was killed within a transaction', async () => {
    const spent = topic('spent', { key: string, value: json<number>() })
    await client.send('bills', [['ann', 1]])
    const { cluster } = client
    const member = new GroupMember(cluster, { group: 'bank', topics: ['bills'] })
    const positions = (await member.join()).map((one) => ({ ...one, offset: 0, epoch: -1 }))
    const metadata = 'bank-killed'
    await member.commit(positions.map((one) => ({ ...one, metadata })))
    const transactionTimeoutMs = 900_000
    const options = { transactionalId: metadata, transactionTimeoutMs }
    const killed = new TransactionalProducer(cluster, options)
    await killed.open()
    killed.begin()
    await killed.send('spent', [{ key: Buffer.from('ann'), value: Buffer.from('666') }])
    const moved = positions.map((one) => ({ ...one, offset: 1, metadata }))
    await killed.sendOffsets({ group: 'bank', ...member.identity }, moved)
    await member.close()
    const bank = app('bank', (t) => {
      const bills = topic('bills', { key: string, value: json<number>() })
      t.each('pay', bills, {}, (bill, { key, send }) => send(spent, key, bill))
    })
    await using _ = await bank.start({ brokers: nodes.bootstrap, log: () => {} })
    assert.deepEqual(await client.read('spent', 1), [['ann', 1]])
    await assert.rejects(killed.commit())
  })

  it('logs that the brokers are unreachable, and resumes when they return', async () => {
    const asked = topic('asked', { key: string, value: json<number>() })
    const answered = topic('answered', { key: string, value: json<number>() })
    const echo = app('echo', (t) => {
      const options = { state: json<number>() }
      t.each('answer', asked, options, (value, { key, state, send }) => {
        state.set((state.get() ?? 0) + value)
        send(answered, key, state.get()!)
      })
    })
    await client.send('asked', [['k', 1]])
    const lines: string[] = []
    await using _ = await echo.start({
      brokers: nodes.bootstrap,
      log: (line, { event }) => lines.push(`${event} ${line}`),
    })
    await client.read('answered', 1)
    for (const node of nodes.nodes) await node.kill()
    await until('the outage is logged', () =>
      lines.some((line) => line.startsWith('streams.brokers_unavailable')),
    )
    await Promise.all(nodes.nodes.map((node) => node.start()))
    await client.send('asked', [['k', 2]])
    assert.deepEqual(await client.read('answered', 2), [
      ['k', 1],
      ['k', 3],
    ])
  })
})
