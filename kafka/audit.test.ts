import assert from 'node:assert/strict'
import { SimLogger } from '../base/sim/logger.ts'
import { Audit } from './audit.ts'
import { FakeClock } from './server/testing/fake-clock.ts'

const BOB = { principal: 'User:bob', host: '10.0.0.1' }
const orders = { to: 'write', on: 'topic', name: 'orders' } as const

describe('kafka/audit', () => {
  let clock: FakeClock
  let logger: SimLogger
  let audit: Audit

  beforeEach(() => {
    clock = new FakeClock()
    logger = new SimLogger()
    audit = new Audit(clock, logger)
  })

  it('logs identical denials once a minute, with a repeat count', () => {
    for (let i = 0; i < 5; i++) audit.refused(BOB, orders)
    assert.equal(logger.lines.length, 1)
    assert.deepEqual(logger.lines[0]!.fields, {
      event: 'audit.access_denied',
      audit: 'refusal',
      principal: 'User:bob',
      host: '10.0.0.1',
      operation: 'write',
      resource: 'topic',
      name: 'orders',
    })
    clock.advance(60_000)
    audit.refused(BOB, orders)
    assert.equal(logger.lines[1]!.fields['repeats'], 4)
  })

  it('is rate limited, and reports how many lines it dropped', () => {
    for (let i = 0; i < 500; i++) audit.refused(BOB, { ...orders, name: `topic-${i}` })
    assert.equal(logger.lines.length, 100)
    // Denials do not use up the limit for changes.
    audit.changed(BOB, { request: 'CreateTopics', names: ['a'], errors: [], hasFailed: false })
    assert.equal(logger.lines.length, 101)
    clock.advance(10_000)
    audit.refused(BOB, { ...orders, name: 'another' })
    assert.equal(logger.lines[101]!.fields['leftOut'], 400)
  })

  it('truncates long names', () => {
    audit.refused(BOB, { ...orders, name: 'x'.repeat(30_000) })
    const names = Array.from({ length: 1000 }, () => 'y'.repeat(1000))
    audit.changed(BOB, {
      request: 'DeleteTopics',
      names,
      errors: ['UNKNOWN_TOPIC_OR_PARTITION'],
      hasFailed: true,
    })
    assert.ok(JSON.stringify(logger.lines).length < 20_000)
    assert.equal(logger.lines[1]!.fields['moreNames'], 950)
  })

  it('limits failed changes, but logs every change that took effect', () => {
    const change = { request: 'CreateTopics', names: ['a'], errors: [] }
    for (let i = 0; i < 1100; i++) audit.changed(BOB, { ...change, hasFailed: true })
    assert.equal(logger.lines.length, 1000)
    for (let i = 0; i < 1100; i++) audit.changed(BOB, { ...change, hasFailed: false })
    assert.equal(logger.lines.length, 2100)
  })

  it('logs all names of a change that took effect', () => {
    const names = Array.from({ length: 120 }, (_, i) => `topic-${i}`)
    audit.changed(BOB, { request: 'DeleteTopics', names, errors: [], hasFailed: false })
    assert.deepEqual(
      logger.lines.flatMap(({ fields }) => fields['names']),
      names,
    )
    assert.deepEqual(
      logger.lines.map(({ fields }) => fields['moreNames']),
      [70, 20, undefined],
    )
  })
})
