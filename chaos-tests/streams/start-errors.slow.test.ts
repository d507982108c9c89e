/** Tests the errors of `start` on a cluster where the application cannot run. */
import assert from 'node:assert/strict'
import { app, type Duration, json, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { startCluster } from '../../testing/cluster.ts'
import { Client } from './client.ts'

const numbers = topic('numbers', { key: string, value: json<number>() })
const log = () => {}

const counter = (size?: Duration) =>
  app('counter', (t) => {
    const stream = t.stream(numbers)
    const counted = { ...numbers, name: 'counted' }
    if (size === undefined) stream.count('counts')
    else stream.window(tumbling(size, { grace: 0 })).count('counts')
    stream.to(counted)
  })

describe('chaos-tests/streams: start', () => {
  it('rejects a changed window for an existing store, and still accepts the original', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    const options = { brokers: nodes.bootstrap, log }
    const client = new Client(nodes.brokers)
    await client.send('numbers', [['ann', 1]])
    await using first = await counter('1m').start(options)
    await client.read('counted', 1).finally(() => client.close())
    await first.close()
    const run = async (size?: Duration) => (await counter(size).start(options)).close()
    await assert.rejects(run('1h'), /counts was written as windows of 60000 ms.*a new name/)
    await assert.rejects(run(), /now declared as a table/)
    await run('1m')
  })

  it('does not wait for an output topic that does not exist yet', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    const client = new Client(nodes.brokers)
    await client.make('numbers').finally(() => client.close())
    const startedMs = performance.now()
    await using _ = await counter().start({ brokers: nodes.bootstrap, log })
    // The wait lasted for the request timeout of 15 seconds.
    assert.ok(performance.now() - startedMs < 14_000)
  })

  it('waits for a broker that is not up yet', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    const client = new Client(nodes.brokers)
    await client.make('numbers').finally(() => client.close())
    await nodes.nodes[0]!.kill()
    let restarted: Promise<unknown> | undefined
    const running = await counter().start({
      brokers: nodes.bootstrap,
      log: (_, { event }) => {
        if (event === 'streams.brokers_unavailable') restarted ??= nodes.nodes[0]!.start()
      },
    })
    await restarted
    await running.close()
  })

  it('fails when no broker is reachable', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    await nodes.nodes[0]!.kill()
    await assert.rejects(
      counter().start({ brokers: nodes.bootstrap, log, connectTimeout: 100 }),
      /cannot reach a broker at .*; start a cluster/,
    )
  })
})
