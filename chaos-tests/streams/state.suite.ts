/** Tests the on-disk state of `odradek/streams` and its recovery, on real nodes. */

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import type { LogFields } from '../../libraries/client/observe/log.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'
import { Client } from './client.ts'

describe('chaos-tests/streams: state', () => {
  let nodes: TestCluster
  let client: Client
  let directory: string

  before(async () => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-'))
    const settings = { 'num.partitions': 1, 'group.min.session.timeout.ms': 1000 }
    nodes = await startCluster({ settings })
    client = new Client(nodes.brokers)
  })
  after(async () => {
    await client.close()
    await nodes.stop()
    rmSync(directory, { recursive: true })
  })

  /** An application that emits the running sum of each key. */
  const summing = (name: string) =>
    app(name, (t) => {
      const numbers = topic(`${name}-numbers`, { key: string, value: json<number>() })
      const sums = topic(`${name}-sums`, { key: string, value: json<number>() })
      t.each('sum', numbers, { state: json<number>() }, (number, { key, state, send }) => {
        state.set((state.get() ?? 0) + number)
        send(sums, key, state.get()!)
      })
    })
  const options = (lines: string[] = []) => {
    const log = (line: string, { event }: LogFields) => lines.push(`${event} ${line}`)
    return { brokers: nodes.bootstrap, state: directory, log }
  }

  it('resumes from the committed state, even if its directory was deleted', async () => {
    const lines: string[] = []
    for (let start = 1; start <= 4; start++) {
      await client.send('kept-numbers', [['ann', 1]])
      await using _ = await summing('kept').start(options(lines))
      assert.deepEqual((await client.read('kept-sums', start)).at(-1), ['ann', start])
      assert.deepEqual(readdirSync(join(directory, 'kept')), ['processes', 'sum-0'])
      if (start === 2) rmSync(join(directory, 'kept'), { recursive: true })
    }
    assert.equal(lines.length, 4)
    for (const line of lines) assert.match(line, /^streams\.assigned .* kept-numbers-0$/)
  })

  it('keeps running on a full disk and logs what to do', async function () {
    const full = join(directory, 'full')
    mkdirSync(full)
    const { status } = spawnSync('mount', ['-t', 'tmpfs', '-o', 'size=8m', 'tmpfs', full])
    if (status !== 0) skip(this, 'cannot mount a tmpfs on this machine')
    try {
      const texts = topic('texts', { key: string, value: json<string>() })
      const lengths = topic('lengths', { key: string, value: json<number>() })
      const hoarder = app('hoarder', (t) => {
        t.each('hoard', texts, { state: string }, (text, { key, state, send }) => {
          state.set((state.get() ?? '') + text)
          send(lengths, key, state.get()!.length)
        })
      })
      const text = 'x'.repeat(10_000)
      const pairs = Array.from({ length: 1500 }, (_, at) => [`key-${at}`, text] as const)
      const lines: string[] = []
      await using _ = await (async () => {
        await client.send('texts', pairs.slice(0, 1))
        return hoarder.start({ ...options(lines), state: full })
      })()
      await client.send('texts', pairs.slice(1))
      await client.read('lengths', pairs.length)
      await client.send('texts', pairs)
      const found = await client.read('lengths', 2 * pairs.length)
      const sums = found.slice(pairs.length).map(([, length]) => length)
      assert.deepEqual(new Set(sums), new Set([20_000]))
      const fallback = /^streams\.state_(lost|in_memory) .*is full.*state: 'DIRECTORY'/
      assert.ok(
        lines.some((line) => fallback.test(line)),
        lines.join('\n'),
      )
    } finally {
      spawnSync('umount', [full])
    }
  })

  it('does not wait for the open changelog transaction of a killed process', async () => {
    const { cluster } = client
    await client.send('cut-numbers', [['ann', 1]])
    await (await summing('cut').start(options())).close()
    const member = new GroupMember(cluster, { group: 'cut', topics: ['cut-numbers'] })
    const transactionalId = 'cut-killed'
    const committed = await member.committed(await member.join())
    const positions = committed.map((one) => ({ ...one, offset: one.offset ?? 0 }))
    await member.commit(positions.map((one) => ({ ...one, metadata: transactionalId })))
    const producer = { transactionalId, transactionTimeoutMs: 900_000 }
    const killed = new TransactionalProducer(cluster, producer)
    await killed.open()
    killed.begin()
    await killed.send('cut-sum-changelog', [{ key: Buffer.from('ann'), value: Buffer.from('9') }])
    await member.close()
    await client.send('cut-numbers', [['ann', 1]])
    await using _ = await summing('cut').start(options())
    assert.deepEqual((await client.read('cut-sums', 2)).at(-1), ['ann', 2])
    await assert.rejects(killed.commit())
  })
})
