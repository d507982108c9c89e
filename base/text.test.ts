import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { decodeText } from './text.ts'

const lines = fc.array(fc.string({ unit: fc.constantFrom(...'a=# é€ž😀') }), { minLength: 1 })
const lineEnd = fc.constantFrom('\n', '\r\n', '\r')
const little = (text: string) => Buffer.from(text, 'utf16le')

describe('base/text', () => {
  it('reads the same text from UTF-8 and from any encoding with a BOM', async () => {
    await fc.assert(
      fc.property(lines, lineEnd, (all, end) => {
        const [text, marked] = [all.join(end), `\uFEFF${all.join(end)}`]
        const files = [
          Buffer.from(text),
          Buffer.from(marked),
          Buffer.from(`\uFEFF${marked}`),
          little(marked),
          little(marked).swap16(),
        ]
        for (const file of files) assert.equal(decodeText(file, 'f'), text)
      }),
    )
  })

  it('names the file and the line of a Latin-1 byte, even in a comment', async () => {
    await fc.assert(
      fc.property(lines, lineEnd, (all, end) => {
        const file = Buffer.concat([Buffer.from(all.join(end) + end), Buffer.from('# é', 'latin1')])
        assert.throws(
          () => decodeText(file, 'f'),
          new RegExp(`line ${all.length + 1} of f .*UTF-8`),
        )
      }),
    )
  })

  it('rejects UTF-16 without a BOM, UTF-32 and half a character', () => {
    const hex = ['fffe000061000000', 'fffe610062'].map((one) => Buffer.from(one, 'hex'))
    for (const file of [little('a=1'), little('a=1').swap16(), ...hex])
      assert.throws(() => decodeText(file, 'f'), /line 1 of f/)
  })

  it('names U+FFFD, which valid UTF-8 has if an editor has replaced an invalid byte', () => {
    assert.throws(() => decodeText(Buffer.from('caf\uFFFD'), 'f'), /line 1 of f .*U\+FFFD/)
  })
})
