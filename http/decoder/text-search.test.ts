import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { assertCovered } from '../../base/testing/test-run.ts'
import { Content } from './content.ts'
import { TextSearch } from './text-search.ts'

describe('http/decoder/text-search', () => {
  it('rules out only contents that are fully examined and have no match', async () => {
    const unit = fc.constantFrom(
      ...'aAbkKiİ\u0307\u212aΣςé東1 {}":,\n\t\u200b',
      '\\u0061',
      '\\n',
      'u+200b',
    )
    const text = fc.string({ unit, maxLength: 6 })
    const noise = fc
      .constantFrom('', '', '', '00', '01', 'ff', 'e6')
      .map((hex) => Buffer.from(hex, 'hex'))
    const decoder = fc.constantFrom('auto', 'auto', 'text', 'json', 'hex', 'integer', 'avro')
    let [ruledOut, found] = [0, 0]
    await fc.assert(
      fc.property(
        text,
        noise,
        fc.string({ unit, minLength: 1, maxLength: 2 }),
        decoder,
        (...all) => {
          const [stored, more, wanted, chosen] = all
          const content = new Content(Buffer.concat([Buffer.from(stored), more]), chosen)
          const search = new TextSearch(wanted)
          if (search.inContent(content)) found++
          if (!search.rulesOut(content)) return
          ruledOut++
          const doubts = [search.inContent(content), content.whyNoText, content.reading]
          assert.deepEqual(doubts, [undefined, undefined, undefined])
        },
      ),
      { numRuns: 5000 },
    )
    assertCovered(ruledOut > 200 && found > 100, `${ruledOut} ruled out, ${found} found`)
  })

  it('never rules out a character in a search for a part of its lower case', () => {
    for (let code = 0; code < 0x2_0000; code++) {
      const upper = String.fromCodePoint(code)
      if (upper.toLowerCase() === upper) continue
      for (const wanted of upper.toLowerCase()) {
        assert.ok(!new TextSearch(wanted).rulesOut(new Content(Buffer.from(upper), 'auto')), upper)
      }
    }
  })
})
