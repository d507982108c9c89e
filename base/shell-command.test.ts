import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { commandOf } from './shell-command.ts'
import { SimRandom } from './sim/random.ts'
import { skipWithout } from './testing/skip-without.ts'
import { SEED } from './testing/test-run.ts'

describe('base/shell-command', () => {
  it('passes any word through a shell unchanged', function () {
    skipWithout(this, 'sh')
    const random = new SimRandom(String(SEED))
    const parts = [...' ;&|\'"`$\\!*?~#=(){}[]-é', 'C:\\', 'echo']
    const words = Array.from({ length: 1000 }, (_, at) =>
      Array.from({ length: at % 6 }, () => random.pick(parts)).join(''),
    )
    const output = execFileSync('sh', { input: commandOf('printf', ['%s\\n'], words) }).toString()
    assert.deepEqual(output.split('\n').slice(0, -1), words)
  })

  it('uses double quotes for paths and names, which cmd.exe needs', () => {
    for (const word of ['three\\node-2.properties', 'C:\\Zoë M\\a', 'my group', 'é', 'a&b']) {
      assert.equal(commandOf('odradek start', [word]), `odradek start "${word}"`)
    }
  })

  it('does not let a name pose as an option or start another line', () => {
    assert.equal(
      commandOf('odradek group delete', ['--yes'], ['-b', 'x']),
      'odradek group delete -b x -- --yes',
    )
    assert.equal(commandOf('odradek group delete', ['a\nb']), '')
  })
})
