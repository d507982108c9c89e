/**
 * Random programs under random schedules, compared with the reference interpreter. The seeds cover
 * every pair of operators.
 */
import assert from 'node:assert/strict'
import { seeds } from '../../base/testing/test-run.ts'
import { playForeign } from './model/foreign.ts'
import { playModel } from './model/play.ts'
import { OPERATORS } from './model/programs.ts'

const names = Object.keys(OPERATORS)
const PAIRS = names.length ** 2
const SEEDS_PER_TEST = 50
const SEEDS = seeds(PAIRS)

describe('random stream programs', () => {
  const counts = new Map<string, number>()

  for (let start = 0; start < SEEDS.length; start += SEEDS_PER_TEST) {
    const some = SEEDS.slice(start, start + SEEDS_PER_TEST)
    it(`equal the reference interpreter with seeds ${some[0]} to ${some.at(-1)}`, async () => {
      for (const seed of some) {
        const { operators } = await playModel(seed)
        for (const [at, name] of operators.slice(1).entries()) {
          const pair = `${operators[at]}, ${name}`
          counts.set(pair, (counts.get(pair) ?? 0) + 1)
        }
      }
    })
  }

  it('match the keys and keep the rows that other programs have written', async () => {
    for (const seed of SEEDS.slice(0, 501)) await playForeign(seed)
  })

  if (SEEDS.length < PAIRS) return
  it('have had each operator after each other one', () => {
    const rows = names.map((before) => names.map((name) => counts.get(`${before}, ${name}`) ?? 0))
    const lines = rows.map((row, at) => {
      return names[at]!.padEnd(24) + row.map((count) => String(count).padStart(3)).join('')
    })
    process.stdout.write(`How often each operator followed:\n${lines.join('\n')}\n`)
    assert.ok(rows.flat().every((count) => count > 0))
  })
})
