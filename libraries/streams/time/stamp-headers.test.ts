import assert from 'node:assert/strict'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { BatchReader } from '../../client/fetched-batches.ts'
import { Moment } from './stamp.ts'
import { stampOf, withStamp } from './stamp-headers.ts'

type Headers = NonNullable<Parameters<typeof encodeBatch>[0][number]['headers']>

const record = { key: Buffer.from('k'), value: Buffer.from('v'), timestampMs: 3 }

function read(headers: Headers): readonly [ms: number, tie: string] {
  const source = encodeBatch([{ ...record, headers }], { baseOffset: 0 })
  const place = { topic: 't', partition: 0, fromOffset: 0 }
  const reader = new BatchReader({ ...place, source, start: 0, end: source.length })
  reader.next()
  const { ms, tie } = stampOf(reader, 0)
  return [ms, tie]
}

describe('libraries/streams/time/stamp-headers', () => {
  const [stamp] = withStamp(record, new Moment(7, 'tie', 0)).headers as Headers
  const decimal = { key: stamp!.key, value: Buffer.from('7') }

  it('reads a stamp with or without the time in decimal', () => {
    assert.deepEqual(read([stamp!, decimal]), [7, 'tie'])
    assert.deepEqual(read([stamp!]), [7, 'tie'])
  })

  it('takes the time in decimal, or else the timestamp, of a record without its own stamp', () => {
    assert.deepEqual(read([]), [3, ''])
    assert.deepEqual(read([decimal]), [7, ''])
    assert.deepEqual(read([stamp!, { ...decimal, value: Buffer.from('9') }]), [9, ''])
  })
})
