/** The pure functions that turn values into text and URLs. */

import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { commandOf } from '../../base/shell-command.ts'
import { jsonTokens } from '../api/display.ts'
import {
  bytes,
  compact,
  count,
  dateTime,
  duration,
  pairsOf,
  parseInteger,
  parseNumber,
  UNKNOWN,
  visible,
  withConnection,
  withoutFieldNames,
} from './format.ts'
import { href, parseRoute } from './route.ts'

const laidOut = (json: string, isIndented: boolean) =>
  jsonTokens(json, isIndented)
    .map(({ text }) => text)
    .join('')

describe('console/text', () => {
  it('keeps 64-bit integers exact', () => {
    assert.equal(count('9007199254740993'), '9,007,199,254,740,993')
    assert.equal(laidOut('{"a":9007199254740993}', false), '{"a": 9007199254740993}')
  })

  it('splits a header at its first equals sign, or at a colon as in HTTP', () => {
    for (const [line, name, value] of [
      ['Content-Type: x', 'Content-Type', 'x'],
      ['Content-Type:x', 'Content-Type', 'x'],
      ['Content-Type: text/plain; charset=utf-8', 'Content-Type', 'text/plain; charset=utf-8'],
      ['ce:type=a: b', 'ce:type', 'a: b'],
      ['ce:type: a', 'ce:type', 'a'],
      ['url = http://a/?b=c', 'url', 'http://a/?b=c'],
      ['flag', 'flag', null],
    ] as const) {
      assert.deepEqual(pairsOf(line), [{ name, value }])
    }
  })

  it('shows an unknown value differently from zero', () => {
    for (const format of [count, compact, bytes, duration]) {
      assert.equal(format(null), UNKNOWN)
      assert.match(format(0), /^0/)
    }
  })

  it('moves to the next unit when rounding reaches it', () => {
    assert.deepEqual([999, 999_999, 1500].map(bytes), ['999 B', '1.0 MB', '1.5 kB'])
    const durations = [999.9, 59_900, 90_000, 3_599_000, 604_800_000].map(duration)
    assert.deepEqual(durations, ['1 s', '1 min', '1 min 30 s', '1 h', '7 d'])
  })

  it('shows a timestamp that is not a valid date as a number', () => {
    assert.equal(dateTime(9e18, true), '9000000000000000000')
    assert.equal(dateTime(1, true), '1970-01-01 00:00:00.001')
  })

  it('escapes control and bidirectional characters, but not emoji', () => {
    assert.equal(visible('a\u202eb\0\n\ud800'), 'a‹U+202E›b‹U+0000›‹\\n›‹U+D800›')
    assert.equal(visible('👩\u200d💻 Řehoř'), '👩\u200d💻 Řehoř')
  })

  it('indents JSON as JSON.stringify does, and accepts a truncated value', () => {
    const value = { a: [1, { 'b"{,': '\\', c: [] }, {}], d: 'x: y', e: null }
    assert.equal(laidOut(JSON.stringify(value), true), JSON.stringify(value, null, 2))
    assert.equal(laidOut('{"a":"cut, here\\', false), '{"a": "cut, here\\')
  })

  it('gives every name a URL', () => {
    for (const name of ['', '..', 'a/b?c#d', '100%', '<b> & ü']) {
      const route = parseRoute(href(['groups', name, 'members'], { q: name }))
      assert.deepEqual(route, { path: ['groups', name, 'members'], query: { q: name } })
    }
  })
})

describe('console: forms', () => {
  it('reads every number as the console prints it, and guesses at nothing else', async () => {
    await fc.assert(
      fc.property(fc.maxSafeInteger(), (value) => parseNumber(` ${count(value)}`) === value),
    )
    const texts = ['0.5', '1 000', '', '0,5', '0,500', '1,00', '1e3', '0x10']
    assert.deepEqual(texts.map(parseNumber), [0.5, 1000, undefined, NaN, NaN, NaN, NaN, NaN])
    assert.deepEqual(['1,000', '1.000'].map(parseInteger), [1000, NaN])
  })

  it("replaces the API's field names, but not commands", () => {
    assert.equal(
      withoutFieldNames('`replicationFactor`, `record.key` and `odradek topic list`'),
      'the replication factor, the key and `odradek topic list`',
    )
  })
})

describe('console: commands in advice', () => {
  const options = ['-b', '[::1]:9092', '--command-config', 'secrets/client.properties']

  it('get the options that reach the cluster, whatever names they have', async () => {
    const unit = fc.constantFrom('-', ' -- ', ' | ', ' ', "'", '"', '\\', 'a')
    const name = fc.string({ unit, minLength: 1 })
    await fc.assert(
      fc.property(name, name, (group, topic) => {
        const command = (more: readonly string[]) =>
          commandOf('odradek group reset', [group], [`--topic=${topic}`, ...more])
        assert.equal(withConnection(command([]), { options }), command(options))
        const pipeline = (one: string) => `${one} && ${one} | ${one}`
        assert.equal(withConnection(pipeline(command([])), { options }), pipeline(command(options)))
      }),
    )
  })

  it('stay as they are if they run on a node', () => {
    for (const code of [
      'odradek doctor FILE',
      'odradek node drain',
      'odradek dev',
      'npx odradek dev',
      'retention.ms',
    ]) {
      assert.equal(withConnection(code, { options }), code)
    }
  })

  it('get the registry only if they use it', () => {
    const completed = (code: string) =>
      withConnection(code, { options: ['-b', 'a:1'], registry: 'http://a' })
    assert.equal(completed('odradek schema list'), 'odradek schema list -b a:1 --registry http://a')
    assert.equal(completed('odradek doctor'), 'odradek doctor -b a:1')
    assert.equal(completed('npx odradek produce a b'), 'npx odradek produce a b -b a:1')
  })
})
