import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { commandOf } from './shell-command.ts'
import { SimRandom } from './sim/random.ts'
import { SEED } from './testing/test-run.ts'

describe('base/shell-command', () => {
  it('passes any word through a shell unchanged', () => {
    const random = new SimRandom(String(SEED))
    const parts = [...' ;&|\'"`$\\!*?~#=(){}[]-é', 'C:\\', 'echo']
    const words = Array.from({ length: 1000 }, (_, at) =>
      Array.from({ length: at % 6 }, () => random.pick(parts)).join(''),
    )
    const output = execFileSync('sh', ['-c', commandOf('printf', ['%s\\n'], words)]).toString()
    assert.deepEqual(output.split('\n').slice(0, -1), words)
  })

  it('does not let a name pose as an option or start another line', () => {
    assert.equal(
      commandOf('odradek group delete', ['--yes'], ['-b', 'x']),
      'odradek group delete -b x -- --yes',
    )
    assert.equal(commandOf('odradek group delete', ['a\nb']), '')
  })
})
