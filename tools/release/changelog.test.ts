import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { VERSION } from '../../node/version.ts'
import { problemsWith, sectionsOf } from './changelog.ts'

const GOOD =
  '# Changelog\n\n## 1.2.0 (2026-03-01)\n\n### Features\n\n- More.\n\n## 1.1.0 (2026-01-01)\n'

describe('tools/release/changelog', () => {
  it('accepts a dated section with entries', () => {
    assert.deepEqual(problemsWith(GOOD, '1.2.0'), [])
  })

  it('reports what is missing', () => {
    for (const [text, problem] of [
      ['', 'begins with no release, not with 1.2.0'],
      [GOOD.replace('## 1.2.0', '## 1.3.0'), 'begins with 1.3.0, not with 1.2.0'],
      [
        GOOD.replace('2026-03-01', 'not released'),
        "write the date of the release, such as 2026-03-01, in place of 'not released'",
      ],
      [GOOD.replace('2026-03-01', '1 March'), "2026-03-01, in place of '1 March'"],
      [GOOD.replace('- More.', ''), 'says nothing about 1.2.0'],
      [GOOD.replace('Features', 'Stuff'), "'Stuff' is no section"],
      [GOOD.replace('1.1.0', '1.2.0'), 'two sections of 1.2.0'],
    ] as const) {
      const problems = problemsWith(text, '1.2.0')
      assert.equal(problems.length, 1, problem)
      assert.ok(problems[0]!.includes(problem), problems[0])
    }
  })

  it('has a section for the version that the code says it is', () => {
    const text = readFileSync(new URL('../../CHANGELOG.md', import.meta.url), 'utf8')
    assert.equal(sectionsOf(text)[0]?.version, VERSION)
    const others = problemsWith(text, VERSION).filter((one) => !one.includes('not released'))
    assert.deepEqual(others, [])
  })
})
