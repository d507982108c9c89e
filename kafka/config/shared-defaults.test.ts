import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { Settings } from './settings.ts'
import { defaultsIn, disagreementsOf } from './shared-defaults.ts'
import { topicLogConfig } from './topic-log-config.ts'

const fileOf = fc.record(
  {
    'log.retention.ms': fc.constantFrom('-1', '1000', '7776000000'),
    'log.retention.hours': fc.constantFrom('-1', '1', '168'),
    'log.retention.bytes': fc.constantFrom('-1', '0', '5000'),
    'log.cleanup.policy': fc.constantFrom('delete', 'compact', 'compact,delete', 'delete, compact'),
    'log.cleaner.delete.retention.ms': fc.constantFrom('5', '999999999999'),
    'offsets.retention.minutes': fc.constantFrom('1', '60'),
    'message.max.bytes': fc.constantFrom('1000', '2000'),
  },
  { requiredKeys: [] },
)

function outcomeOf(settings: Settings) {
  const { log } = topicLogConfig(new Map(), settings)
  const limit = (value: number) => (value < 0 ? Infinity : value)
  return {
    maxMessageBytes: log.maxMessageBytes,
    /** More is kept if any of these is higher. */
    keeping: [
      limit(log.retentionMs),
      limit(log.retentionBytes),
      log.deleteRetentionMs,
      Number(!log.isDeleted),
      Number(!log.isCompacted),
      Number(settings.raw('offsets.retention.minutes') ?? Infinity),
    ],
  }
}

describe('kafka/config/shared-defaults', () => {
  it('gives all brokers the same defaults, which delete only what each of them would', async () => {
    await fc.assert(
      fc.property(fc.array(fileOf, { minLength: 1, maxLength: 4 }), (files) => {
        const own = files.map((file) => new Settings(new Map(Object.entries(file))))
        const found = disagreementsOf(new Map(own.map((one, id) => [id, defaultsIn(one.statics)])))
        const statics = new Map(found.flatMap((one) => [...one.statics]))
        const [first, ...others] = own.map((one) => outcomeOf(one.withAgreed(statics)))
        for (const other of others) assert.deepEqual(other, first)
        const alone = own.map(outcomeOf)
        const most = first!.keeping.map((_, at) => Math.max(...alone.map((it) => it.keeping[at]!)))
        assert.deepEqual(first!.keeping, most)
        const count = (bytes: number) => alone.filter((it) => it.maxMessageBytes === bytes).length
        assert.ok(alone.every((it) => count(it.maxMessageBytes) <= count(first!.maxMessageBytes)))
      }),
    )
  })

  it('lets a dynamic setting override the agreed one', () => {
    const agreed = new Settings(new Map()).withAgreed(new Map([['log.retention.ms', '-1']]))
    const of = (own: [string, string][]) => agreed.withDynamic(new Map(), new Map(own))
    assert.equal(of([]).raw('log.retention.ms'), '-1')
    assert.equal(of([['log.retention.ms', '5']]).raw('log.retention.ms'), '5')
  })
})
