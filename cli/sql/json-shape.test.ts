import assert from 'node:assert/strict'
import { isUtf8 } from 'node:buffer'
import * as fc from 'fast-check'
import { JsonProjection } from '../../base/json-projection.ts'
import { shortOrLong } from '../../base/testing/test-run.ts'
import { TextBytes } from '../../base/text-bytes.ts'
import { parseJson } from '../../libraries/schemas/json-text.ts'
import { JsonShape } from './json-shape.ts'

function parsed(bytes: Buffer): object | undefined {
  try {
    return isUtf8(bytes) && bytes[0] === 0x7b ? (parseJson(bytes.toString()) as object) : undefined
  } catch {
    return undefined
  }
}

describe('cli/sql/json-shape, with a projection', () => {
  it('accepts what a parser accepts, and finds the same members and types', async () => {
    const names = fc.constantFrom('a', 'aaaa', 'bb', 'aé\n', 'c\x01')
    const values = fc.oneof(
      fc.jsonValue({ maxDepth: 2 }),
      fc.constantFrom('é😀', '\x01\ud800'),
      fc.integer().map((n) => n / 100),
    )
    const edit = fc.tuple(fc.nat(), fc.nat(1), fc.constantFrom('', ...'{}[]",:\\ \n\0-+.0eEu\xff'))
    const isNeeded = (name: string) => name.startsWith('a')
    const property = fc.property(
      fc.dictionary(names, values),
      fc.nat(1),
      fc.option(edit),
      fc.constantFrom('', '}', ' ', '"}', '1}'),
      (object, indent, change, after) => {
        const text = Buffer.from(JSON.stringify(object, null, indent)).toString('latin1')
        const [place, removed, added] = change ?? [0, 0, '']
        const at = place % text.length
        const bytes = Buffer.from(text.slice(0, at) + added + text.slice(at + removed), 'latin1')
        const projection = new JsonProjection(isNeeded)
        const expected = parsed(bytes)
        const source = Buffer.concat([Buffer.from('{'), bytes, Buffer.from(after)])
        for (const _ of ['with new names', 'with known names'])
          assert.equal(projection.read(source, 1, 1 + bytes.length), expected !== undefined)
        if (expected === undefined) return
        const needed = Object.fromEntries(
          Object.entries(expected).filter(([name]) => isNeeded(name)),
        )
        const out = new TextBytes()
        projection.writeTo(out)
        const written = out.take()
        assert.deepEqual(parsed(written), needed)
        const members = Object.entries(JSON.parse(String(bytes))).filter(([name]) => isNeeded(name))
        assert.deepEqual(projection.toObject(JSON.parse), Object.fromEntries(members))
        if (!projection.isPlain) return
        assert.ok(!written.includes('\n'))
        const [ours, theirs] = [new JsonShape(isNeeded), new JsonShape(isNeeded)]
        ours.addProjected(projection)
        theirs.add(needed)
        assert.deepEqual(ours.type(), theirs.type())
      },
    )
    await fc.assert(property, { numRuns: shortOrLong(500, 30_000) })
  })
})
