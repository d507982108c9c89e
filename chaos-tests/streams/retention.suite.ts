/** Checks that changelogs keep open windows however old they are, and lose expired ones. */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { app, json, session, string, topic, tumbling } from '../../libraries/streams/app.ts'
import { partitionsOfMade } from '../../libraries/streams/topics/internal-topic.ts'
import { type ServerProcess, startServer, temporaryDirectory } from '../../tools/rig/processes.ts'
import { prepareKafkaLibs, Unavailable } from '../../tools/rig/toolchains.ts'
import { Client } from './client.ts'

const DAY_MS = 86_400_000
const OLD_MS = Math.floor(Date.now() / DAY_MS - 30) * DAY_MS
const WAIT = { timeoutMs: 90_000 }
const STORES = ['minutes', 'visits', 'pairs-left']
const PROPERTIES = {
  'log.retention.check.interval.ms': '200',
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
}

const numbers = (name: string) => topic(name, { key: string, value: json<number>() })

/** Copies each record to NAME-out, and writes `STORE KEY` there when one of its windows closes. */
const windowed = (name: string) =>
  app(name, (t) => {
    const [stream, out] = [t.stream(numbers(`${name}-in`)), numbers(`${name}-out`)]
    stream.to(out)
    const minutes = stream.window(tumbling('1m', { grace: 0 })).count('minutes')
    minutes.final().to(out, (_, { key }) => `minutes ${key}`)
    const visits = stream.window(session('1m', { grace: 0 })).count('visits')
    visits.final().to(out, (_, { key }) => `visits ${key}`)
    const replies = stream.filter((_, key) => key !== 'ann')
    stream
      .join('pairs', replies, { after: '1m', grace: 0 }, (a, b) => a + b)
      .unmatched('left')
      .to(out, (_, key) => `pairs-left ${key}`)
  })

let server: ServerProcess
let client: Client

function send(name: string, key: string, timestampMs: number): Promise<unknown> {
  const record = { key: Buffer.from(key), value: Buffer.from('1'), timestampMs }
  return new Producer(client.cluster).send(name, [record])
}

function offsetOf(name: string, at: 'earliest' | 'latest'): Promise<number> {
  return new Fetcher(client.cluster, { startAt: at }).offset(name, 0, at)
}

/** Waits for the new topic, as a broker that has just started can take seconds to learn of it. */
async function create(name: string, configs: Record<string, string>): Promise<void> {
  await createTopic(client.cluster, name, 1, configs)
  await partitionsOfMade(client.cluster, name)
  await client.cluster.leaders(name)
}

async function makeTopics(name: string): Promise<void> {
  for (const one of [`${name}-in`, `${name}-out`]) await create(one, { 'retention.ms': '-1' })
}

/** Sends a record and runs the application, without local state, until it has processed it. */
async function handle(
  name: string,
  key: string,
  timestampMs: number,
  whileRunning?: () => Promise<void>,
): Promise<string[]> {
  const keys = async () => (await client.readAll(`${name}-out`)).map(([one]) => one)
  const state = temporaryDirectory('retention')
  await send(`${name}-in`, key, timestampMs)
  // Transaction markers have the broker's time, which would postpone retention by age.
  const guarantee = name === 'purged' ? 'exactly-once' : 'at-least-once'
  const running = await windowed(name).start({
    brokers: server.bootstrap,
    state,
    guarantee,
    log: () => {},
  })
  try {
    await until(`${key} is processed`, async () => (await keys()).includes(key), WAIT)
    await whileRunning?.()
  } finally {
    await running.close()
    rmSync(state, { recursive: true })
  }
  return keys()
}

/** Waits until the broker has applied retention, twice, so that one whole pass has run. */
async function awaitRetention(name: string): Promise<void> {
  await create(name, { 'retention.ms': '1' })
  for (let count = 1; count <= 2; count++) {
    await send(name, 'old', OLD_MS)
    await until(
      'an old record is deleted',
      async () => (await offsetOf(name, 'earliest')) === count,
      WAIT,
    )
  }
}

async function checkOpenWindowsSurvive(name: string): Promise<void> {
  await makeTopics(name)
  await handle(name, 'ann', OLD_MS)
  await awaitRetention(`${name}-probe`)
  const keys = await handle(name, 'bob', OLD_MS + DAY_MS / 2)
  assert.deepEqual(keys.sort(), ['ann', 'bob', ...STORES.map((store) => `${store} ann`)].sort())
}

for (const peer of ['odradek', 'kafka'] as const) {
  describe(`the changelogs of windows and joins on ${peer}`, function () {
    this.timeout('5m')

    before(async function () {
      const kafkaLibs = await (peer === 'kafka' ? prepareKafkaLibs() : undefined)?.catch(
        (error) => {
          if (!(error instanceof Unavailable)) throw error
          return skip(this, error.message)
        },
      )
      const kafka = kafkaLibs && { kafkaLibs, readyTimeoutMs: 180_000 }
      server = await startServer({ peer, properties: PROPERTIES, ...kafka })
      client = new Client([server.bootstrap])
    })
    after(async () => {
      await client?.close()
      await server?.remove()
    })

    it('keep open windows that are a month old', () => checkOpenWindowsSurvive('fresh'))

    it('keep them in topics that were created with a limited retention', async () => {
      const configs = { 'cleanup.policy': 'compact,delete', 'retention.ms': `${2 * DAY_MS}` }
      for (const store of STORES) await create(`earlier-${store}-changelog`, configs)
      await checkOpenWindowsSurvive('earlier')
    })

    it('lose expired windows, and only those', async () => {
      await makeTopics('purged')
      await handle('purged', 'early', OLD_MS)
      await handle('purged', 'later', OLD_MS + DAY_MS / 2)
      const ends = await Promise.all(
        STORES.map((store) => offsetOf(`purged-${store}-changelog`, 'latest')),
      )
      await handle('purged', 'ann', OLD_MS + 3 * DAY_MS, async () => {
        for (const [at, store] of STORES.entries()) {
          const isPurged = async () =>
            (await offsetOf(`purged-${store}-changelog`, 'earliest')) >= ends[at]!
          await until(`${store} is purged`, isPurged, WAIT)
        }
      })
      const keys = await handle('purged', 'bob', OLD_MS + 4 * DAY_MS)
      for (const store of STORES) assert.ok(keys.includes(`${store} ann`), store)
    })
  })
}
