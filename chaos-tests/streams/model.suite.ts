/**
 * Random programs under random schedules, compared with the reference interpreter. The seeds cover
 * every pair of operators. MODEL_SEEDS=2000-3999 runs others.
 */
import assert from 'node:assert/strict'
import { playForeign } from './model/foreign.ts'
import { playModel } from './model/play.ts'
import { OPERATORS } from './model/programs.ts'

const names = Object.keys(OPERATORS)
const PAIRS = names.length ** 2
const SEEDS_PER_TEST = 50
const given = process.env['MODEL_SEEDS'] ?? `0-${PAIRS - 1}`
const [first = 0, last = first] = given.split('-').map(Number)

describe('random stream programs', () => {
  const counts = new Map<string, number>()

  for (let from = first; from <= last; from += SEEDS_PER_TEST) {
    const to = Math.min(last, from + SEEDS_PER_TEST - 1)
    it(`equal the reference interpreter with seeds ${from} to ${to}`, async () => {
      for (let seed = from; seed <= to; seed++) {
        const { operators } = await playModel(seed)
        for (const [at, name] of operators.slice(1).entries()) {
          const pair = `${operators[at]}, ${name}`
          counts.set(pair, (counts.get(pair) ?? 0) + 1)
        }
      }
    })
  }

  it('match the keys and keep the rows that other programs have written', async () => {
    for (let seed = first; seed <= Math.min(last, first + 500); seed++) await playForeign(seed)
  })

  if (last - first + 1 < PAIRS) return
  it('have had each operator after each other one', () => {
    const rows = names.map((before) => names.map((name) => counts.get(`${before}, ${name}`) ?? 0))
    const lines = rows.map((row, at) => {
      return names[at]!.padEnd(24) + row.map((count) => String(count).padStart(3)).join('')
    })
    process.stdout.write(`How often each operator followed:\n${lines.join('\n')}\n`)
    assert.ok(rows.flat().every((count) => count > 0))
  })
})
