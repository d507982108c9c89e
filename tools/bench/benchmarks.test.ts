import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { BENCHMARKS, selectBenchmarks } from './benchmarks.ts'
import { HEADLINE_BENCHMARKS } from './headlines.ts'

const PAGES = ['benchmarks', 'benchmarks-load', 'benchmarks-libraries'].map(
  (name) => new URL(`../../docs/internals/${name}.md`, import.meta.url),
)
const NAMES = BENCHMARKS.map(({ name }) => name)

describe('tools/bench/benchmarks', () => {
  it('leaves no benchmark out of the short run', () => {
    const selected = selectBenchmarks({ prefixes: [], hasHeadlines: false, isShort: true })
    assert.deepEqual(
      selected.map(({ name }) => name),
      NAMES,
    )
  })

  it('has the benchmarks of the headlines', () => {
    for (const name of HEADLINE_BENCHMARKS) assert.ok(NAMES.includes(name), name)
  })

  it('has only benchmarks that the documentation explains', () => {
    const text = PAGES.map((page) => readFileSync(page, 'utf8')).join('\n')
    assert.deepEqual(
      NAMES.filter((name) => !text.includes(`\`${name}\``)),
      [],
    )
  })
})
