/** Operators on a real cluster. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { PROGRAM } from '../../base/testing/program.ts'
import { app, json, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { startCluster } from '../../testing/cluster.ts'
import { Client } from './client.ts'

const orders = topic('orders', { key: string, value: json<{ user: string; amount: number }>() })

const spend = app('spend', (t) => ({
  perUser: t
    .stream(orders)
    .keyBy('orders-by-user', (order) => order.user, string)
    .window(tumbling('1m', { grace: '10s' }))
    .aggregate('spend-1m', { init: () => 0, add: (sum, order) => sum + order.amount }),
}))

describe('operators on a cluster', () => {
  it('sum by user and notify store watchers', async () => {
    await using nodes = await startCluster()
    const client = new Client(nodes.brokers)
    await client.send('orders', [['1', { user: 'ann', amount: 1 }]])
    // Track each window separately, because a minute may end during the test.
    const totals = new Map<number, number>()
    for (const amount of [2, 3]) {
      const running = await spend.start({ brokers: nodes.bootstrap, log: () => {} })
      const seen = (async () => {
        for await (const { key, value } of running.stores.perUser.watch()) {
          assert.equal(key.key, 'ann')
          totals.set(key.startMs, value)
          if (sumOf(totals.values()) === (amount === 2 ? 3 : 6)) break
        }
      })()
      await client.send('orders', [[String(amount), { user: 'ann', amount }]])
      await seen
      await running.close()
    }
    await client.close()
  })

  it('have all rows of a table after a restart, also when it is declared second', async () => {
    await using nodes = await startCluster({ settings: { 'num.partitions': 1 } })
    const names = topic('names', { key: string, value: json<string>() })
    const joined = app('joined', (t) => {
      const stream = t.stream(orders)
      const people = t.table('people', names)
      stream.lookup(people, (_, name) => name).to({ ...names, name: 'buyers' })
      return { people }
    })
    const client = new Client(nodes.brokers)
    try {
      await client.send(
        'names',
        ['ann', 'bob', 'eve'].map((user) => [user, user.toUpperCase()]),
      )
      await client.send('orders', [['ann', { user: 'ann', amount: 1 }]])
      const options = { brokers: nodes.bootstrap, log: () => {} }
      await using first = await joined.start(options)
      await client.read('buyers', 1)
      await first.close()
      await using second = await joined.start(options)
      assert.equal(await second.stores.people.get('eve'), 'EVE')
    } finally {
      await client.close()
    }
  })

  it('fail with an error when their topic is missing or deleted', async () => {
    await using nodes = await startCluster({ settings: { 'auto.create.topics.enable': false } })
    const client = new Client(nodes.brokers)
    const options = { brokers: nodes.bootstrap, log: () => {} }
    const message = /topic orders, which spend reads, does not exist .*create orders/
    await assert.rejects(spend.start(options), message)
    await client.make('orders')
    const running = await spend.start(options)
    await client.remove('orders')
    await assert.rejects(running.finished, message)
    await client.close()
  })

  it('appear in `odradek streams`, and start over after a reset', async () => {
    await using nodes = await startCluster()
    const client = new Client(nodes.brokers)
    const run = (args: string) => runCli(nodes.bootstrap, ['streams', ...args.split(' ')])
    await client.send('orders', [['1', { user: 'ann', amount: 1 }]])
    const options = { brokers: nodes.bootstrap, log: () => {} }
    const untilSum = async (sum: number) => {
      await using running = await spend.start(options)
      const windows = new Map<number, number>()
      for await (const { key, value } of running.stores.perUser.watch()) {
        windows.set(key.startMs, value)
        if (sumOf(windows.values()) < sum) continue
        assert.equal(sumOf(windows.values()), sum)
        assert.match((await run('reset spend --yes')).err, /spend is running/)
        return
      }
    }
    await untilSum(1)
    assert.match((await run('list')).out, /^spend +EMPTY +0 +4$/im)
    const described = (await run('describe spend')).out
    assert.match(described, /^spend-spend-1m-changelog +keeps +1 +-$/m)
    assert.match(described, /^orders +reads +1 +0$/m)
    await client.send('orders', [['2', { user: 'ann', amount: 1 }]])
    assert.match((await run('lag spend')).out, /^orders +1 +1$/m)
    assert.match((await run('reset spend')).err, /this would reset .*spend-1m-changelog.*--yes/)
    assert.equal((await run('reset spend --yes')).code, 0)
    assert.match((await run('describe spend')).err, /spend does not exist/)
    await untilSum(2)
    await client.close()
  })
})

async function runCli(bootstrap: string, args: readonly string[]) {
  const env = { ...process.env, ODRADEK_BOOTSTRAP: bootstrap }
  const child = spawn(process.execPath, [PROGRAM, ...args], { env })
  const ended = once(child, 'close')
  const [out, err] = await Promise.all([text(child.stdout), text(child.stderr)])
  const [code] = await ended
  return { out, err, code }
}

function sumOf(values: Iterable<number>): number {
  return [...values].reduce((sum, value) => sum + value, 0)
}
