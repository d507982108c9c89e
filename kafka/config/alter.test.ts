import assert from 'node:assert/strict'
import { alterIncrementally, alterWhole, checkNewTopicConfigs, OPERATION } from './alter.ts'
import { loadSettings } from './load.ts'
import { topicLogConfig } from './topic-log-config.ts'

const settings = loadSettings({ flags: { 'node.id': '1' } })
const change = (name: string, value: string | null, operation: number = OPERATION.set) => ({
  name,
  operation,
  value,
})
const alter = (current: Record<string, string>, ...changes: ReturnType<typeof change>[]) =>
  alterIncrementally('topic', new Map(Object.entries(current)), changes, settings)

describe('kafka/config/alter', () => {
  it('sets and deletes values', () => {
    assert.deepEqual(alter({}, change('retention.ms', '5')), new Map([['retention.ms', '5']]))
    assert.deepEqual(
      alter({ 'retention.ms': '5' }, change('retention.ms', null, OPERATION.delete)),
      new Map([['retention.ms', null]]),
    )
    assert.deepEqual(alter({ 'retention.ms': '5' }, change('retention.ms', '5')), new Map())
    assert.deepEqual(alter({}, change('retention.ms', null, OPERATION.delete)), new Map())
  })

  it('notes a connection limit in the file that matches no client, and still starts', () => {
    const name = 'max.connections.per.ip.overrides'
    const notesFor = (value: string) =>
      loadSettings({ flags: { 'node.id': '1', [name]: value } }).notes.filter((note) =>
        note.includes(name),
      )
    assert.deepEqual([notesFor('10.0.0.1:5').length, notesFor('localhost:5').length], [0, 1])
  })

  it('rejects a connection limit that leaves no address to undo it from', () => {
    const [limit, overrides] = ['max.connections.per.ip', 'max.connections.per.ip.overrides']
    const isRejected = (current: Record<string, string>, one: ReturnType<typeof change>) =>
      'error' in
      alterIncrementally('brokerDefault', new Map(Object.entries(current)), [one], settings)
    const allowed = { [overrides]: '10.0.0.1:5' }
    assert.ok(isRejected({}, change(limit, '0')))
    assert.ok(isRejected({ ...allowed, [limit]: '0' }, change(overrides, null, OPERATION.delete)))
    assert.ok(!isRejected(allowed, change(limit, '0')))
    assert.ok(!isRejected({}, change(limit, '1')))
  })

  it('appends to and subtracts from lists', () => {
    const append = change('cleanup.policy', 'compact', OPERATION.append)
    assert.deepEqual(alter({}, append), new Map([['cleanup.policy', 'delete,compact']]))
    assert.deepEqual(alter({ 'cleanup.policy': 'compact' }, append), new Map())
    assert.deepEqual(
      alter(
        { 'cleanup.policy': 'compact,delete' },
        change('cleanup.policy', 'delete', OPERATION.subtract),
      ),
      new Map([['cleanup.policy', 'compact']]),
    )
    assert.deepEqual(alter({}, change('retention.ms', '5', OPERATION.append)), {
      error: 40,
      message: 'Cannot apply APPEND to config retention.ms, because it is not a list',
    })
  })

  it('handles long lists in linear time', () => {
    const name = 'leader.replication.throttled.replicas'
    const list = (broker: number) => Array.from({ length: 50_000 }, (_, i) => `${i}:${broker}`)
    const [here, there] = [list(1), list(2)]
    const current = { [name]: here.join(',') }
    const append = change(name, there.join(','), OPERATION.append)
    assert.deepEqual(alter(current, append), new Map([[name, [...here, ...there].join(',')]]))
    const subtract = change(name, here.slice(1).join(','), OPERATION.subtract)
    assert.deepEqual(alter(current, subtract), new Map([[name, '0:1']]))
  })

  it('rejects the same changes as Kafka, with the same error codes', () => {
    assert.deepEqual(alter({}, change('retention', '5')), {
      error: 40,
      message: 'Unknown topic config name: retention',
    })
    assert.deepEqual(alter({}, change('retention.ms', 'x')), {
      error: 40,
      message: 'Invalid value x for configuration retention.ms: Not a number of type LONG',
    })
    assert.deepEqual(alter({}, change('a', null), change('b', null)), {
      error: 42,
      message: 'Null value not supported for: a,b',
    })
    assert.deepEqual(alter({}, change('a', '1'), change('a', '2')), {
      error: 42,
      message: 'Error due to duplicate config keys',
    })
    assert.deepEqual(alter({}, change('retention.ms', '1', 9)), {
      error: 42,
      message: 'Unknown config operation 9',
    })
    assert.deepEqual(
      alter({}, change('min.compaction.lag.ms', '10'), change('max.compaction.lag.ms', '5')),
      {
        error: 40,
        message: 'min.compaction.lag.ms (10) must not exceed max.compaction.lag.ms (5)',
      },
    )
    const tiered = alter({}, change('remote.storage.enable', 'true'))
    assert.ok('error' in tiered && tiered.error === 40)
  })

  it('never lets a tiered topic or a queue inherit compaction', () => {
    const compacting = loadSettings({ flags: { 'node.id': '1', 'log.cleanup.policy': 'compact' } })
    for (const name of ['remote.storage.enable', 'queue.enable']) {
      const current = new Map([[name, 'true']])
      const { isCompacted, isDeleted } = topicLogConfig(current, compacting).log
      assert.deepEqual([isCompacted, isDeleted], [false, true])
      const changed = alterIncrementally('topic', current, [change('segment.ms', '5')], compacting)
      assert.deepEqual(changed, new Map([['segment.ms', '5']]))
    }
    const enabled = [change('queue.enable', 'true')]
    assert.ok('error' in alterIncrementally('topic', new Map(), enabled, compacting))
  })

  it('keeps tombstones for a week and markers for a day, unless a time is set', () => {
    const daysOf = (overrides: [string, string][], flags = {}) => {
      const broker = loadSettings({ flags: { 'node.id': '1', ...flags } })
      const { log } = topicLogConfig(new Map(overrides), broker)
      return [log.deleteRetentionMs / 86_400_000, log.markerRetentionMs / 86_400_000]
    }
    assert.deepEqual(daysOf([]), [7, 1])
    assert.deepEqual(daysOf([['delete.retention.ms', '172800000']]), [2, 2])
    assert.deepEqual(daysOf([], { 'log.cleaner.delete.retention.ms': '172800000' }), [2, 2])
  })

  it('replaces the whole set', () => {
    const current = new Map([
      ['retention.ms', '5'],
      ['segment.ms', '6'],
    ])
    const next = [
      { name: 'segment.ms', value: '7' },
      { name: 'flush.ms', value: '8' },
    ]
    assert.deepEqual(
      alterWhole('topic', current, next, settings),
      new Map([
        ['retention.ms', null],
        ['segment.ms', '7'],
        ['flush.ms', '8'],
      ]),
    )
    const refused = alterWhole('topic', current, [{ name: 'x', value: null }], settings)
    assert.ok('error' in refused && refused.error === 42)
  })

  it('changes only the broker settings that are dynamic', () => {
    const one = (kind: 'broker' | 'brokerDefault', name: string, value: string) =>
      alterIncrementally(kind, new Map(), [change(name, value)], settings)
    assert.ok(one('brokerDefault', 'log.retention.ms', '5') instanceof Map)
    assert.deepEqual(one('broker', 'num.partitions', '5'), {
      error: 42,
      message: 'Cannot update this config dynamically: num.partitions',
    })
    assert.deepEqual(one('brokerDefault', 'listeners', 'A://:1'), {
      error: 42,
      message:
        'Cannot update this config dynamically: listeners; change it in the configuration file ' +
        'and restart the node',
    })
    const bad = one('broker', 'log.retention.ms', 'x')
    assert.ok('error' in bad && bad.error === 42)
  })

  it('stores unknown broker settings, as Kafka does for plugins', () => {
    for (const kind of ['broker', 'brokerDefault'] as const) {
      assert.deepEqual(
        alterIncrementally(kind, new Map(), [change('nothing', '1')], settings),
        new Map([['nothing', '1']]),
      )
    }
  })

  it('rejects unknown client metrics settings with INVALID_REQUEST', () => {
    const outcome = alterIncrementally('clientMetrics', new Map(), [change('x', '1')], settings)
    assert.ok('error' in outcome && outcome.error === 42)
  })

  it('keeps group settings within the bounds of the broker', () => {
    const one = (value: string) =>
      alterIncrementally(
        'group',
        new Map(),
        [change('consumer.session.timeout.ms', value)],
        settings,
      )
    assert.ok(one('50000') instanceof Map)
    const low = one('1000')
    assert.ok('error' in low && low.message.includes('group.consumer.min.session.timeout.ms'))
    const high = one('70000')
    assert.ok('error' in high && high.message.includes('group.consumer.max.session.timeout.ms'))
  })

  it('checks the settings of a new topic', () => {
    assert.deepEqual(
      checkNewTopicConfigs([{ name: 'flush', value: 'none' }], settings),
      new Map([['flush', 'none']]),
    )
    assert.deepEqual(checkNewTopicConfigs([{ name: 'a', value: null }], settings), {
      error: 40,
      message: 'Null value not supported for topic configs: a',
    })
  })

  it('builds the log configuration of a topic', () => {
    const dynamic = settings.withDynamic(
      new Map([
        ['flush.policy', 'none'],
        ['log.roll.hours', '1'],
      ]),
      new Map(),
    )
    const overrides = new Map([
      ['cleanup.policy', 'compact,delete'],
      ['retention.ms', '-1'],
    ])
    const { log, minInsyncReplicas } = topicLogConfig(overrides, dynamic)
    assert.equal(minInsyncReplicas, 2)
    assert.ok(log.isCompacted && log.isDeleted)
    assert.equal(log.retentionMs, -1)
    assert.equal(log.segmentMs, 3_600_000)
    assert.equal(log.flush, 'none')
    assert.equal(log.flushMs, Number.MAX_SAFE_INTEGER)
    assert.equal(topicLogConfig(new Map(), settings).log.retentionMs, 7 * 86_400_000)
    const hours = loadSettings({ flags: { 'node.id': '1', 'log.retention.hours': '-1' } })
    assert.equal(topicLogConfig(new Map(), hours).log.retentionMs, -1)
    const minutes = loadSettings({
      flags: { 'node.id': '1', 'log.retention.hours': '1', 'log.retention.minutes': '2' },
    })
    assert.equal(topicLogConfig(new Map(), minutes).log.retentionMs, 120_000)
  })
})
