/**
 * Checks that a million open windows, join records, rows or timers fit in a heap of 256 MB, also
 * when they are restored from the changelog, are loaded from disk, and close together. KEYS sets
 * another number.
 */
import assert from 'node:assert/strict'
import { readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { CoordinatorLink, fetchCommitted } from '../../libraries/client/coordinator.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { startCluster } from '../../testing/cluster.ts'
import { temporaryDirectory } from '../../tools/rig/processes.ts'
import { Client } from './client.ts'
import { Programs } from './programs.ts'

const KEYS = Number(process.env['KEYS'] ?? 1_000_000)
const CLOSING = ['tumbling', 'sliding', 'session', 'join', 'timers']
const LASTING = ['count', 'table', 'each']
const HEAP = '--max-old-space-size=256'
const RECORDS_PER_SEND = 10_000
const HOUR_MS = 3_600_000
const TIMEOUT_MS = 600_000
const ONE = Buffer.from('1')

async function committed({ cluster }: Client): Promise<number> {
  const link = new CoordinatorLink(cluster, 'crowd')
  const options = { requireStable: false, timeoutMs: TIMEOUT_MS }
  const topics = await fetchCommitted(await link.connection(), 'crowd', null, options)
  return topics.find(({ name }) => name === 'events')?.partitions[0]?.committedOffset ?? 0
}

async function sendKeys(client: Client, topic: string): Promise<void> {
  const producer = new Producer(client.cluster)
  const timestampMs = Date.now() - HOUR_MS
  for (let from = 0; from < KEYS; from += RECORDS_PER_SEND) {
    const records = Array.from({ length: RECORDS_PER_SEND }, (_, i) => {
      return { key: Buffer.from(`key-${from + i}`), value: ONE, timestampMs }
    })
    await producer.send(topic, records)
  }
}

async function check(
  client: Client,
  programs: Programs,
  kind: string,
  state: string,
): Promise<void> {
  await sendKeys(client, 'events')
  let child = programs.start(HEAP)
  const wait = (what: string, isDone: () => Promise<boolean>) => {
    const isAliveAndDone = () => {
      assert.equal(child.exitCode ?? child.signalCode, null, programs.lines.join(''))
      return isDone()
    }
    return until(what, isAliveAndDone, { timeoutMs: TIMEOUT_MS })
  }
  await wait('all windows are open', async () => (await committed(client).catch(() => 0)) === KEYS)
  await programs.end(child, 'SIGKILL')
  // The next process keeps its identity, so that it need not wait for the session to expire.
  for (const name of readdirSync(join(state, 'crowd'))) {
    if (name !== 'processes') rmSync(join(state, 'crowd', name), { recursive: true })
  }
  child = programs.start(HEAP)
  if (LASTING.includes(kind)) await sendKeys(client, 'replies')
  else for (const topic of ['events', 'replies']) await client.send(topic, [['end', 1]])

  const consumer = new Fetcher(client.cluster, { startAt: 'earliest', isolation: 'committed' })
  await consumer.assign([{ topic: 'results', partition: 0 }])
  const seen = new Set<string>()
  const readUntil = (count: number) => {
    return wait(`${count} results have arrived`, async () => {
      for (const { key, value } of await consumer.poll()) {
        assert.ok(!seen.has(String(key)) && ONE.equals(value!), `${key}: ${value}`)
        seen.add(String(key))
      }
      return seen.size >= count
    })
  }
  await readUntil(KEYS / 10)
  await programs.end(child, 'SIGKILL')
  child = programs.start(HEAP)
  await readUntil(KEYS)
  assert.ok(!seen.has('end'))
}

describe(`${KEYS} open windows or rows in a heap of 256 MB`, () => {
  for (const kind of [...CLOSING, ...LASTING]) {
    it(`emit each result once across kills: ${kind}`, async function () {
      this.timeout('30m')
      await using nodes = await startCluster({ nodes: 1 })
      const client = new Client(nodes.brokers)
      const state = temporaryDirectory('open-windows')
      const programs = new Programs('open-windows.ts', nodes.bootstrap, kind, state)
      try {
        for (const topic of ['events', 'replies', 'results']) await client.make(topic)
        await check(client, programs, kind, state)
      } finally {
        await programs.endAll()
        await client.close()
        rmSync(state, { recursive: true, force: true })
      }
    })
  }
})
