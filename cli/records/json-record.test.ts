import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { UserError } from '../../base/errors.ts'
import { TextBytes } from '../../base/text-bytes.ts'
import { bufferOf, rangeOf } from '../../base/wire/batch/new-value.ts'
import { jsonLineMeasurer, jsonLineWriter } from '../../libraries/client/record-json.ts'
import { isFromConsume, recordOfJson } from './json-record.ts'

describe('cli/records/json-record', () => {
  it('reads back exactly what it writes', async () => {
    const text = fc.string().map((one) => Buffer.from(`\uFEFF${one}\u{1F600}\r\n\0`))
    const ascii = fc.string({ unit: 'binary-ascii' })
    const long = fc
      .tuple(ascii, fc.constantFrom('', 'é', '\xff'))
      .map(([one, last]) =>
        Buffer.concat([
          Buffer.from(one.repeat(3000)),
          Buffer.from(last, last === 'é' ? 'utf8' : 'latin1'),
        ]),
      )
    const binary = fc.uint8Array().map((one) => Buffer.from(one))
    const bytes = fc.option(fc.oneof(text, binary, long))
    const plain = { noNullPrototype: true }
    const headers = fc.array(fc.record({ key: fc.string(), value: bytes }, plain))
    const fields = {
      key: bytes,
      value: bytes,
      headers,
      partition: fc.nat(),
      timestampMs: fc.oneof(fc.nat(), fc.maxSafeNat(), fc.constant(-1)),
    }
    await fc.assert(
      fc.property(fc.record(fields, plain), fc.boolean(), (record, isBase64) => {
        const out = new TextBytes()
        jsonLineWriter('t', record.partition, isBase64)(out, { ...record, offset: 7 })
        const line = out.take()
        assert.equal(String(line), `${JSON.stringify(JSON.parse(String(line)))}\n`)
        assert.ok(isFromConsume(line))
        const read = recordOfJson(rangeOf(line), false)
        assert.deepEqual({ ...read, value: read.value && bufferOf(read.value) }, record)
        jsonLineMeasurer('t', record.partition)(out, { ...record, offset: 7 })
        if (!isBase64) assert.equal(out.sizeBytes, line.length)
      }),
    )
  })

  it('rejects a line instead of guessing', () => {
    for (const line of [
      ...['[]', '{', '{"key":"k"}', '{"value":1}', '{"value":"v","vaule":"v"}'],
      ...['{"value":"a b","valueEncoding":"base64"}', '{"value":"00","valueEncoding":"hex"}'],
      ...['{"value":"v","partition":-1}', '{"value":"v","headers":{}}', '{"value":"\\ud800"}'],
    ]) {
      assert.throws(() => recordOfJson(rangeOf(Buffer.from(line)), false), UserError, line)
    }
    const latin1 = rangeOf(Buffer.from('{"value":"é"}', 'latin1'))
    assert.throws(() => recordOfJson(latin1, false), UserError)
  })
})
