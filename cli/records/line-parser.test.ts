import assert from 'node:assert/strict'
import { bufferOf } from '../../base/wire/batch/new-value.ts'
import { LineParser, type RecordOptions } from './line-parser.ts'

describe('cli/records/line-parser', () => {
  function parsed(options: RecordOptions, line: string) {
    const range = { bytes: Buffer.from(`x:\n${line}\ny:`), start: 3, length: line.length }
    const record = new LineParser(options, () => {}).ofLine(range, 1)
    return record && { ...record, value: record.value && bufferOf(record.value) }
  }

  it('skips a blank line wherever JSON is expected', () => {
    const forms: RecordOptions[] = [{}, { keySeparator: ':' }, { base64: true }, { input: 'text' }]
    const all = forms.map((form) => ({ ...form, schema: true }))
    for (const options of [...all, { input: 'json' } as const]) {
      for (const line of ['', ' \t']) assert.equal(parsed(options, line), undefined)
    }
  })

  it('sends a line without the key separator only if its key is declared', () => {
    const keyed = { keySeparator: ':' }
    assert.throws(() => parsed(keyed, 'a'), /--key .*--null-marker/)
    assert.equal(parsed(keyed, ''), undefined)
    const { key, value } = parsed(keyed, 'k:a:b')!
    assert.deepEqual([key, value].map(String), ['k', 'a:b'])
    assert.equal(String(parsed({ ...keyed, key: 'k' }, 'a')?.key), 'k')
    assert.equal(parsed({ ...keyed, nullMarker: '-' }, '-:a')?.key, null)
  })

  it('keeps an empty line that is a value or the null marker', () => {
    assert.deepEqual(parsed({}, '')?.value, Buffer.alloc(0))
    assert.equal(parsed({ schema: true, nullMarker: '' }, '')?.value, null)
  })
})
