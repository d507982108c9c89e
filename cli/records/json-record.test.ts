import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { UserError } from '../../base/errors.ts'
import { jsonOf } from '../../libraries/client/record-json.ts'
import { isFromConsume, recordOfJson } from './json-record.ts'

describe('cli/records/json-record', () => {
  it('reads back exactly what it writes', async () => {
    const text = fc.string().map((one) => Buffer.from(`\uFEFF${one}\u{1F600}\r\n\0`))
    const binary = fc.uint8Array().map((one) => Buffer.from(one))
    const bytes = fc.option(fc.oneof(text, binary))
    const plain = { noNullPrototype: true }
    const headers = fc.array(fc.record({ key: fc.string(), value: bytes }, plain))
    const fields = { key: bytes, value: bytes, headers, partition: fc.nat(), timestampMs: fc.nat() }
    await fc.assert(
      fc.property(fc.record(fields, plain), fc.boolean(), (record, isBase64) => {
        const json = jsonOf({ ...record, topic: 't', offset: 7 }, isBase64)
        const line = Buffer.from(JSON.stringify(json))
        assert.ok(isFromConsume(line))
        assert.deepEqual(recordOfJson(line), record)
      }),
    )
  })

  it('rejects a line instead of guessing', () => {
    for (const line of [
      ...['[]', '{', '{"key":"k"}', '{"value":1}', '{"value":"v","vaule":"v"}'],
      ...['{"value":"a b","valueEncoding":"base64"}', '{"value":"00","valueEncoding":"hex"}'],
      ...['{"value":"v","partition":-1}', '{"value":"v","headers":{}}', '{"value":"\\ud800"}'],
    ]) {
      assert.throws(() => recordOfJson(Buffer.from(line)), UserError, line)
    }
  })
})
