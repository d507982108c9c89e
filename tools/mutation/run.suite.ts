import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { ROOT } from '../test/files.ts'

const FOLDER = 'tools/mutation/testdata'

function mutate(...options: string[]): string[] {
  const args = ['dist/tools/mutation/run.js', FOLDER, ...options]
  const output = execFileSync(process.execPath, args, {
    cwd: ROOT,
    encoding: 'utf8',
    stdio: 'pipe',
  })
  return output.replaceAll(`${FOLDER}/`, '').trimEnd().split('\n')
}

describe('npm run mutate', () => {
  const REPORT = [
    'unreached sample.ts:3 delete if (Number.isNaN(value))',
    'survived  sample.ts:4 use >= in value > 9',
    'unreached sample.ts:9 drop && Number.isInteger(value)',
    'unreached sample.ts:9 use <= in value < 9',
    'unreached sample.ts:9 drop || value === 9',
    'guards: 3 of 4 caught (75 %), 1 of them by a work limit',
    'operands: 3 of 5 caught (60 %), 0 of them by a work limit',
    'comparisons: 1 of 3 caught (33 %), 0 of them by a work limit',
  ]

  it('counts failures and hangs, but not a test that cannot be repeated', () => {
    assert.deepEqual(mutate(), REPORT)
  })

  it('adds to the previous results with --survivors', () => {
    assert.notDeepEqual(mutate('-g', 'clamps|digits'), REPORT)
    assert.deepEqual(mutate('-g', 'counts|waits', '--survivors', '--alone'), REPORT)
  })
})
