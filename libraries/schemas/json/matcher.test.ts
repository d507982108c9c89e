import assert from 'node:assert/strict'
import vm from 'node:vm'
import * as fc from 'fast-check'
import { JsonSchema } from './load.ts'
import { matcherOf } from './matcher.ts'

const NAME = `${'Wolfeschlegelsteinhausenbergerdorff'.padEnd(45, 'f')}!`
const INVALID = { name: 'InvalidValueError' }

const load = (json: unknown) => new JsonSchema(JSON.stringify(json), [])

describe('libraries/schemas/json/matcher', () => {
  it('does not hang on a pattern that backtracks', () => {
    const pattern = '^([A-Za-z]+ ?)+$'
    assert.throws(() => load({ pattern }).check(NAME), /does not match/)
    load({ pattern }).check(NAME.slice(0, -1))
    load({ patternProperties: { [pattern]: false } }).check({ [NAME]: 1 })
    for (const source of [
      '^(a|a)*$',
      '^(a?){40}a{40}$',
      'a*a*a*a*b$',
      '(a+)+$',
      'a+$',
      '^(aa+)*$',
      '^(?!b)(a+)+$',
    ])
      assert.equal(matcherOf(source)(`${'a'.repeat(200_000)}!`), false)
  })

  it('takes an escape or a surrogate pair in a group for one character', () => {
    for (const [atom, character] of Object.entries({
      '\\x61': 'a',
      '\\u00e9': 'é',
      '\\ud83d\\ude00': '😀',
      '😀': '😀',
    })) {
      assert.equal(matcherOf(`^(-${atom}+)*$`)(`-${character}`), true)
      assert.equal(matcherOf(`^(${atom}.*)*$`)(`${character.repeat(28)}\n`), false)
    }
  })

  it('rejects a value, also under "not", if a pattern with a lookbehind takes too long', () => {
    const pattern = '^([A-Za-z]+ ?)+(?<!x)$'
    load({ pattern }).check(NAME.slice(0, -1))
    assert.throws(() => load({ not: { pattern } }).check(NAME), INVALID)
  })

  it('starts no timer for an ordinary value of a pattern with lookarounds', () => {
    const { runInContext } = vm.Script.prototype
    vm.Script.prototype.runInContext = () => assert.fail('a timer was started')
    try {
      for (const [pattern, text] of Object.entries({
        '^((?!-)[a-z0-9-]{1,63}(?<!-)\\.)+[a-z]{2,}$': 'mail.eu-west-1.example.com',
        '^P(?=\\d|T)(\\d+Y)?(\\d+M)?(\\d+D)?(T(?=\\d)(\\d+H)?(\\d+M)?(\\d+S)?)?$': 'P1Y2DT3H40M',
        '^[a-z](?:[a-z]|-(?=[a-z])){0,38}$': 'the-name-of-a-user-with-hyphens',
      })) {
        assert.equal(matcherOf(pattern)(text), true)
        assert.equal(matcherOf(pattern)(`${text}-`), false)
      }
    } finally {
      vm.Script.prototype.runInContext = runInContext
    }
  })

  it('agrees with JavaScript, whichever engine it chooses', async () => {
    const atoms = ['a', 'é', '😀', '.', '\\s', '\\S', '\\w', '\\d', '[^a]', '[(|]', '\\p{L}', '\\(']
    atoms.push('\\x61', '\\u00e9', '\\ud83d\\ude00', '\\u{1F600}', '\\cJ')
    const quantifiers = fc.constantFrom('', '', '*', '+', '?', '{2}', '{1,3}', '+?')
    const { pattern } = fc.letrec<{ pattern: string }>((tie) => ({
      pattern: fc.oneof(
        { maxDepth: 2 },
        fc.tuple(fc.constantFrom(...atoms), quantifiers).map((parts) => parts.join('')),
        fc.constantFrom('^', '$', '\\b'),
        fc.tuple(tie('pattern'), tie('pattern')).map((parts) => parts.join('')),
        fc.tuple(tie('pattern'), tie('pattern'), quantifiers).map(([a, b, n]) => `(${a}|${b})${n}`),
        fc
          .tuple(fc.constantFrom('=', '!', '<=', '<!'), tie('pattern'))
          .map(([sign, body]) => `(?${sign}${body})`),
      ),
    }))
    const texts = fc.string({ unit: fc.constantFrom(...'aé😀1( \n\r\u00a0'), maxLength: 6 })
    // The worst case of this branch sends every string to RE2, although it fails immediately.
    const costly = '#(?:#*#*){30}'
    const agrees = fc.property(pattern, texts, (source, text) => {
      const expected = new RegExp(source, 'u').test(text)
      for (const one of [source, `${source}|${costly}`, `${source}|(?=#)${costly}`])
        assert.equal(matcherOf(one)(text), expected)
      for (const sign of '=!') {
        const ahead = `^(?${sign}${source})(?:.|${costly})`
        assert.equal(matcherOf(ahead)(text), new RegExp(ahead, 'u').test(text))
      }
    })
    await fc.assert(agrees, { numRuns: 150 })
  })
})
