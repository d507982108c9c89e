/** Passes the state of a stream application between the previous release and the current code. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { type Client, connect } from '../../libraries/client/client.ts'
import * as current from '../../libraries/streams/app.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'
import { PREVIOUS_RELEASE } from '../../tools/rig/releases.ts'
import { orSkip, prepareRelease } from '../../tools/rig/toolchains.ts'

type Library = typeof current

const ROUND_RECORDS = 100
const DAY_MS = 86_400_000
const FIRST_MS = (Math.floor(Date.now() / DAY_MS) - 2) * DAY_MS

const topicOf = ({ topic, string, json }: Library, name: string) =>
  topic(name, { key: string, value: json<unknown>() })

function appOf(library: Library, name: string) {
  const { app, tumbling, session, sliding } = library
  return app(name, (t) => {
    const left = t.stream(topicOf(library, `${name}.left`))
    const right = t.stream(topicOf(library, `${name}.right`))
    const out = library.topic(`${name}.out`, {
      key: library.json<unknown>(),
      value: library.json<unknown>(),
    })
    const grace = 0
    left.window(tumbling('9s', { grace })).count('tumbling').final().to(out)
    left.window(session('3s', { grace })).count('session').final().to(out)
    left.window(sliding('5s', { grace })).count('sliding').final().to(out)
    left.distinct('distinct', { within: '20s' }).to(out)
    left.leftJoin('join', right, { after: '4s', grace }, (a, b) => ['join', a, b]).to(out)
    const even = right.count('counts').filter('even', (count) => count % 2 === 0)
    left.leftLookup(even, (a, b) => ['lookup', a, b]).to(out)
  })
}

describe('chaos-tests/upgrade: stream state', function () {
  this.timeout('10m')
  let cluster: TestCluster
  let client: Client
  let directory: string
  let previous: Library

  before(async function () {
    const program = await orSkip(this, prepareRelease(PREVIOUS_RELEASE.commit))
    previous = await import(join(program, '../../libraries/streams.js'))
    directory = temporaryDirectory('state')
    cluster = await startCluster()
    client = await connect({ brokers: cluster.brokers, handleSignals: false })
  })

  after(async () => {
    await client?.close()
    await cluster?.stop()
    if (directory !== undefined) rmSync(directory, { recursive: true, force: true })
  })

  const optionsOf = (state: string) => ({
    brokers: cluster.brokers,
    state: join(directory, state),
    log() {},
  })

  async function resultsOf(name: string): Promise<string[]> {
    const results = []
    const records = client.read(topicOf(current, `${name}.out`), { until: 'latest' })
    for await (const { key, value } of records) results.push(JSON.stringify([key, value]))
    return results.sort()
  }

  /** Gives each library one round of input. Without its files, it restores from the changelogs. */
  async function play(name: string, libraries: Library[], keepsFiles: boolean) {
    await client.admin.createTopics([`${name}.left`, `${name}.right`, `${name}.out`], {
      partitions: 1,
    })
    for (const [round, library] of libraries.entries()) {
      for (const [side, keys] of Object.entries({ left: 11, right: 7 })) {
        const records = Array.from({ length: ROUND_RECORDS }, (_, i) => ({
          key: `clé${(i * i + round) % keys}`,
          value: (i + round) % 9,
          timestampMs: FIRST_MS + (round * ROUND_RECORDS + i) * 700,
        }))
        await client.send(topicOf(current, `${name}.${side}`), records)
      }
      const running = await appOf(library, name).start(optionsOf(keepsFiles ? 'kept' : `${round}`))
      const isDone = async () => {
        const lookups = (await resultsOf(name)).filter((one) => one.includes('lookup'))
        return lookups.length >= (round + 1) * ROUND_RECORDS
      }
      await until('the round is processed', isDone, { timeoutMs: 60_000, intervalMs: 250 }).finally(
        () => running.close(),
      )
    }
    return resultsOf(name)
  }

  it('gives the same results across upgrades and a rollback', async () => {
    const expected = await play('same', Array(4).fill(previous), true)
    for (const keepsFiles of [true, false]) {
      const libraries = [previous, current, previous, current]
      assert.deepEqual(await play(`${keepsFiles}`, libraries, keepsFiles), expected)
    }
  })

  it("resets dropped stores, but not another application's topic of that name", async () => {
    const library = previous
    const run = async (name: string, store: string) => {
      const counting = library.app(name, (t) => ({
        counts: t.stream(topicOf(library, 'clicks')).count(store),
      }))
      await (await counting.start(optionsOf('reset'))).close()
    }
    await client.admin.createTopics(['clicks'])
    for (const store of ['eu-counts', 'us-counts', 'counts']) await run('shop', store)
    await client.admin.deleteTopics(['shop-eu-counts-changelog'])
    await run('shop-eu', 'counts')
    await runCommand(['streams', 'reset', 'shop', '--yes', '-b', `${cluster.brokers}`])
    const left = (await client.admin.listTopics()).filter((name) => name.startsWith('shop-'))
    assert.deepEqual(left, [
      'shop-eu-__offsets-changelog',
      'shop-eu-__topology-changelog',
      'shop-eu-counts-changelog',
    ])
  })
})
