/** What producers, brokers and operators do to an application between two comparisons. */
import assert from 'node:assert/strict'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { rebuildVerdict } from '../../../libraries/client/admin/stream-rebuild.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import type { Deployment } from './deployment.ts'
import type { Feature, Version } from './program.ts'

const KEYS = [...'abcdef']
const MINUTE_MS = 60_000
const HOUR_MS = 60 * MINUTE_MS
/** Events are copied from the past with their timestamps, so that weeks take no time. */
const EVENTS_AGE_MS = 300 * 24 * HOUR_MS

const times = <T>(length: number, make: (at: number) => T) =>
  Array.from({ length }, (_, at) => make(at))

/** Writes events at intervals. Their times are `aheadMs` after their timestamps. */
function writeEvents(d: Deployment, count: number, everyMs: number, aheadMs = 0): Promise<void> {
  const lastMs = d.reference.of('events').at(-1)?.timestampMs ?? d.nowMs - EVENTS_AGE_MS
  const stampsMs = times(count, (at) => lastMs + (at + 1) * everyMs)
  return d.write(
    'events',
    stampsMs.map((ms) => ['all', ms + aheadMs, ms]),
  )
}

const order = (d: Deployment, keys: readonly string[]) =>
  d.write(
    'orders',
    keys.map((key) => [key, d.nextId()]),
  )

export const TRAFFIC: Record<Feature, (d: Deployment) => Promise<void>> = {
  async billing(d) {
    for (const key of [d.random.pick(KEYS), ...KEYS.slice(0, 2)]) {
      await d.write('prices', [[key, d.random.chance(0.15) ? null : d.nextId()]])
      // A miss must not let the later orders see the next change.
      await order(d, ['unknown', ...KEYS])
      await d.site.runFor(d.random.pick([50, 600]))
    }
  },
  sums: (d) =>
    d.write(
      'usage',
      KEYS.map((key) => [key, d.random.between(1, 99)]),
    ),
  windows: (d) => writeEvents(d, 60, 2000),
  async relay(d) {
    for (const _ of times(12, String))
      await d.write('readings', [[d.random.pick(KEYS), d.nextId()]])
  },
  async copy(d) {
    for (const key of KEYS) await d.write('catalog', [[key, d.nextId()]])
    await d.write('catalog', [[d.random.pick(KEYS), null]])
  },
}

async function traffic(d: Deployment): Promise<void> {
  for (const feature of d.version.features) await TRAFFIC[feature](d)
}

function deploy(d: Deployment, version: Version): Promise<void> {
  if (version.sums.some((name) => !d.version.sums.includes(name)))
    d.causes.add('new sum').add('returned sum')
  return d.deploy(version, version.sums.join() !== d.version.sums.join() && d.random.chance(0.5))
}

interface Action {
  readonly feature?: Feature
  /** Set if the action must be the only one between two comparisons. */
  readonly isAlone?: true
  run(d: Deployment): Promise<unknown>
}

export const ACTIONS = {
  traffic: { run: traffic },
  pause: { run: (d) => d.stop() },
  'lose the local state': {
    async run(d) {
      await d.stop()
      d.host = `host-${d.nextId()}`
    },
  },
  'compact during a pause': {
    async run(d) {
      await d.stop()
      await traffic(d)
      await traffic(d)
      d.causes.add('compacted rows')
      // Only a later record rolls the segment, and a tombstone goes in the second cleaning.
      for (const _ of times(4, String)) {
        await d.site.runFor(21_000)
        for (const [feature, topic] of [
          ['billing', 'prices'],
          ['copy', 'catalog'],
        ] as const) {
          if (!d.version.features.has(feature)) continue
          for (const key of ['w', 'x', 'y', 'z']) await d.write(topic, [[key, 1]])
        }
      }
      if (d.version.features.has('billing') && d.random.chance(0.5)) await abort(d, 'prices')
    },
  },
  'skip to the end': {
    isAlone: true,
    async run(d) {
      await d.stop()
      await traffic(d)
      // A skip must not hide the changes that a miss would have found.
      await d.site.runFor(1100)
      const topics = (await d.ask(d.admin.listGroupOffsets(d.version.name))).map((one) => one.topic)
      for (const topic of new Set(topics.filter((one) => !one.endsWith('-repartition'))))
        await d.ask(d.admin.resetOffsets(d.version.name, { topic, to: 'latest' }))
      for (const entry of d.reference.unread('orders', 'usage', 'events', 'readings'))
        entry.isLost = true
      if (d.version.features.has('billing')) await order(d, KEYS)
    },
  },
  'delete the offsets': {
    isAlone: true,
    async run(d) {
      await d.stop()
      await d.ask(d.admin.deleteGroups([d.version.name]))
      d.causes.add('moved offsets')
    },
  },
  'take a new name': {
    isAlone: true,
    async run(d) {
      await d.stop()
      const verdict = await d.ask(rebuildVerdict(remoteRequests(d.site.client), d.version.name))
      // The offsets of the old name would keep its input from gaining partitions.
      await d.ask(d.admin.deleteGroups([d.version.name]))
      await d.deploy({ ...d.version, name: `shop${d.nextId()}`, accept: [] })
      d.previous = undefined
      await d.createOutputs()
      const hadLosses = d.reference.of('usage').some(({ isDeleted }) => isDeleted)
      assert.ok(!hadLosses || verdict.is !== 'complete', 'the input is said to be complete')
      d.reference.onNewName()
      if (verdict.is !== 'complete') d.reference.doubtful.push({ fromMs: 0, toMs: d.nowMs })
      d.causes.add('newer rows')
    },
  },
  'write from a fast host': {
    feature: 'billing',
    async run(d) {
      for (const key of times(4, () => `new-${d.nextId()}`)) {
        await d.write('prices', [[key, d.nextId(), d.nowMs + 200]])
        await order(d, [key])
      }
      await d.site.runFor(250)
    },
  },
  'add a sum': {
    feature: 'sums',
    isAlone: true,
    run: (d) => deploy(d, { ...d.version, sums: [...d.version.sums, `sum-${d.nextId()}`] }),
  },
  'replace a sum': {
    feature: 'sums',
    isAlone: true,
    run: (d) =>
      deploy(d, { ...d.version, sums: [...d.version.sums.slice(1), `sum-${d.nextId()}`] }),
  },
  'deploy the previous version': {
    feature: 'sums',
    isAlone: true,
    run(d) {
      const { sums, accept } = d.previous ?? d.version
      return deploy(d, { ...d.version, sums, accept })
    },
  },
  'let retention delete the input': {
    feature: 'sums',
    isAlone: true,
    async run(d) {
      await d.stop()
      if (d.random.chance(0.5)) await TRAFFIC.sums(d)
      await expire(d)
    },
  },
  'add a sum after retention has deleted unread input': {
    feature: 'sums',
    isAlone: true,
    async run(d) {
      await d.stop()
      await TRAFFIC.sums(d)
      await expire(d)
      await deploy(d, { ...d.version, sums: [...d.version.sums, `sum-${d.nextId()}`] })
    },
  },
  'abort a transaction, which retention deletes': {
    feature: 'sums',
    isAlone: true,
    async run(d) {
      await abort(d, 'usage')
      await d.site.runFor(1000)
      await d.stop()
      await expire(d)
    },
  },
  'add a partition': {
    feature: 'sums',
    isAlone: true,
    async run(d) {
      const { length } = (await d.ask(d.site.client.refresh('usage'))).partitions
      const grow = () => d.ask(d.admin.createPartitions('usage', length + 1))
      if (!d.version.isRekeyed) {
        d.causes.add('more partitions')
        await d.follow(await grow().then(() => 'no error', String))
        await d.settle()
      }
      await d.stop()
      await grow()
      await d.site.runFor(1000)
      await TRAFFIC.sums(d)
    },
  },
  'recreate the input': {
    feature: 'sums',
    isAlone: true,
    async run(d) {
      await d.stop()
      const { length } = (await d.ask(d.site.client.refresh('usage'))).partitions
      await d.ask(d.admin.deleteTopics(['usage']))
      await d.site.create('usage', length)
      for (const entry of d.reference.of('usage')) entry.isDeleted = true
      d.causes.add('recreated topic')
      await TRAFFIC.sums(d)
    },
  },
  'upload from a fast device': {
    feature: 'windows',
    async run(d) {
      await writeEvents(d, 40, 10, 10 * MINUTE_MS)
      await TRAFFIC.windows(d)
    },
  },
  'let a week pass': {
    feature: 'windows',
    async run(d) {
      await writeEvents(d, 168, HOUR_MS)
      await TRAFFIC.windows(d)
      d.causes.add('expired windows')
    },
  },
} satisfies Record<string, Action>

async function abort(d: Deployment, topic: string): Promise<void> {
  const producer = new TransactionalProducer(d.site.client, { transactionalId: 'aborted' })
  const records = KEYS.map((key) => ({ key: Buffer.from(key), value: Buffer.from('1000') }))
  await d.ask(producer.open())
  producer.begin()
  await d.ask(producer.send(topic, records))
  await d.ask(producer.abort())
}

async function expire(d: Deployment): Promise<void> {
  const { partitions: all } = await d.ask(d.site.client.refresh('usage'))
  const partitions = all.map((_, partitionIndex) => ({ partitionIndex, offset: -1 }))
  const body = { topics: [{ name: 'usage', partitions }], timeoutMs: 5000 }
  await d.ask(d.site.client.request(1, deleteRecords, body))
  for (const entry of d.reference.of('usage')) entry.isDeleted = true
  if (d.reference.unread('usage').length > 0) d.causes.add('deleted records')
}

export type ActionName = keyof typeof ACTIONS

export const actionOf = (name: ActionName): Action => ACTIONS[name]
