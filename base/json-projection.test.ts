import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { JsonProjection } from './json-projection.ts'
import { shortOrLong } from './testing/test-run.ts'
import { TextBytes } from './text-bytes.ts'

const isNeeded = (name: string): boolean => name !== 'b' && name !== 'é'

/** These generate text, because JSON.stringify writes each value in only one way. */
const space = fc.constantFrom('', '', '', ' ', '\n', '\t\r')
const name = fc.constantFrom('"a"', '"\\u0061"', '"ab"', '"b"', '"é"', '"ü"', '""', '"__proto__"')
const string = fc
  .array(fc.constantFrom(...'a-:}é€😀\ufeff', '\\"', '\\\\', '\\/', '\\n', '\\u00e9', '\\uD83D'))
  .map((parts) => `"${parts.join('')}"`)
const number = fc.stringMatching(/^-?(0|[1-9]\d{0,17})(\.\d{1,17})?([eE][+-]?\d{1,3})?$/)
const padded = (text: fc.Arbitrary<string>) =>
  fc.tuple(space, text, space).map((parts) => parts.join(''))
const objectOf = (value: fc.Arbitrary<string>) =>
  fc
    .array(fc.tuple(padded(name), padded(value)), { maxLength: 4 })
    .map((members) => `{${members.map((one) => one.join(':')).join()}}`)
const scalar = fc.oneof(string, number, fc.constantFrom('true', 'false', 'null', '-0', '0.1'))
const list = fc.array(padded(scalar), { maxLength: 3 }).map((items) => `[${items.join()}]`)
const object = objectOf(fc.oneof(scalar, scalar, list, objectOf(fc.oneof(scalar, list))))
const edit = fc.tuple(fc.nat(), fc.nat(2), fc.constantFrom('', ...'"\\,:{}[]0.-eu \0\n\x80\xff'))
const bytes = fc.tuple(object, space, fc.option(edit, { freq: 2 })).map(([json, end, change]) => {
  const text = Buffer.from(json + end).toString('latin1')
  const [place, removed, added] = change ?? [0, 0, '']
  const at = 1 + (place % text.length)
  return Buffer.from(text.slice(0, at) + added + text.slice(at + removed), 'latin1')
})

function neededIn(json: Buffer): object | undefined {
  try {
    const members = Object.entries(
      JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(json)),
    )
    return Object.fromEntries(members.filter(([one]) => isNeeded(one)))
  } catch {
    return undefined
  }
}

function assertAgrees(projection: JsonProjection, json: Buffer, after: string): void {
  const expected = neededIn(json)
  const source = Buffer.concat([Buffer.from('{"'), json, Buffer.from(after)])
  assert.equal(projection.read(source, 2, 2 + json.length), expected !== undefined)
  if (expected === undefined) return
  assert.deepEqual(projection.toObject(JSON.parse), expected)
  const out = new TextBytes()
  projection.writeTo(out)
  const written = out.take().toString()
  assert.deepEqual(JSON.parse(written), expected)
  if (projection.isPlain) assert.doesNotMatch(written, /[\r\n]/)
  for (const [one, value] of Object.entries(expected)) {
    const text = projection.bytesOf(one)?.toString()
    if (typeof value === 'number') assert.equal(Number(text), value)
    else if (text !== undefined) assert.equal(text, value)
  }
}

describe('JSON projection', () => {
  it('agrees with JSON.parse on each of a series of objects, whatever follows it', async () => {
    const after = fc.constantFrom('', '}', '"}', '1}', ' ', ':1}')
    const series = fc.array(fc.tuple(bytes, after), { minLength: 1, maxLength: 6 })
    const property = fc.property(series, (objects) => {
      const projection = new JsonProjection(isNeeded)
      for (const [json, rest] of objects) assertAgrees(projection, json, rest)
    })
    await fc.assert(property, { numRuns: shortOrLong(300, 10_000) })
  })

  it('notices any byte at any place in a long string', () => {
    const projection = new JsonProjection(isNeeded)
    for (let byte = 0; byte < 256; byte++) {
      for (let at = 258; at < 274; at++) {
        assertAgrees(
          projection,
          Buffer.from(`{"b":"${'x'.repeat(267)}"}`).fill(byte, at, at + 1),
          '"}',
        )
      }
    }
  })

  it('leaves an object to the parser if it is deep, or if there are too many names', () => {
    const projection = new JsonProjection(isNeeded)
    const reads = (text: string) => projection.read(Buffer.from(text))
    assert.equal(reads(`{"a":${'['.repeat(100_000)}${']'.repeat(100_000)}}`), false)
    assert.equal(reads(`{"${'a'.repeat(2000)}":1}`), false)
    assert.equal(reads(`{${Array.from({ length: 5000 }, (_, at) => `"${at}":1`).join()}}`), false)
    assertAgrees(projection, Buffer.from('{"a":1}'), '')
  })
})
