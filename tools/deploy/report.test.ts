import assert from 'node:assert/strict'
import { Report, Skip } from './report.ts'

describe('tools/deploy/report', () => {
  const skipped = () => Promise.reject(new Skip('a tool is missing'))
  const passes = () => Promise.resolve(undefined)

  it('fails if every check was skipped', async () => {
    const report = new Report(() => {})
    await report.check('a', skipped)
    assert.equal(report.end(), 1)
  })

  it('fails for a skipped part only if that part was asked for', async () => {
    for (const isRequired of [false, true]) {
      const report = new Report(() => {})
      await report.check('a', passes)
      await report.part('b', isRequired, skipped)
      assert.equal(report.end(), isRequired ? 1 : 0)
    }
  })

  it('counts the failures and the crash of an included program', async () => {
    for (const [script, code] of [
      ['console.log("ok    a")', 0],
      ['console.log("ok    a\\nFAIL  b")', 1],
      ['console.log("ok    a"); process.exitCode = 3', 1],
    ] as const) {
      const report = new Report(() => {})
      await report.part('p', true, () => report.include(process.execPath, ['-e', script]))
      assert.equal(report.end(), code, script)
    }
  })
})
