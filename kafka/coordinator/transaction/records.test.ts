import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { compile } from '../../../base/wire/compile.ts'
import { WireError } from '../../../base/wire/reader.ts'
import { transactionKey, transactionRecords, transactionValue } from './records.ts'

interface Golden {
  readonly part: 'key' | 'value'
  readonly version: number
  readonly variant: string
  readonly hex: string
  readonly framed: string
}

const path = '../testdata/transaction-coordinator.jsonl'
const golden = readFileSync(new URL(path, import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line): Golden => JSON.parse(line))

const KEY = Buffer.from('0000000174', 'hex')

describe('records of __transaction_state', () => {
  for (const { part, version, variant, hex } of golden) {
    it(`${part} ${version} ${variant} as Kafka has it`, () => {
      const schema = part === 'key' ? transactionKey : transactionValue
      const isFlexible = part === 'value' && version >= 1
      const codec = compile(schema, { version, isFlexible, isLossless: true })
      const bytes = Buffer.from(hex, 'hex')
      const decoded = codec.decode(bytes)
      if (variant !== 'unknown-tags') {
        assert.equal(codec.encode(decoded as never).toString('hex'), hex)
      }
      for (let cut = 0; cut < bytes.length; cut++) {
        assert.throws(() => codec.decode(bytes, 0, cut), WireError)
      }
    })
  }

  it('round-trip, except for the fields that are not persisted', () => {
    const value = {
      producerId: 7,
      previousProducerId: 5,
      nextProducerId: 9,
      epoch: 3,
      lastEpoch: 2,
      timeoutMs: 60_000,
      state: 'PrepareCommit' as const,
      partitions: new Map([['orders', new Set([0, 4])]]),
      updatedMs: 2000,
      startedMs: 1000,
      version: 2,
    }
    const { key, value: bytes } = transactionRecords.encode({ transactionalId: 't', value })
    assert.deepEqual(transactionRecords.decode(key, bytes), {
      transactionalId: 't',
      value: { ...value, lastEpoch: undefined },
    })
    assert.deepEqual(transactionRecords.decode(key, null), { transactionalId: 't', value: null })
    assert.deepEqual(key, KEY)
  })

  it('of other types, versions and states are skipped', () => {
    assert.equal(transactionRecords.decode(Buffer.from('0001000174', 'hex'), null), undefined)
    assert.equal(transactionRecords.decode(KEY, Buffer.from('0002ff', 'hex')), undefined)
    assert.throws(() => transactionRecords.decode(KEY, Buffer.from('0001ff', 'hex')), WireError)
  })
})
