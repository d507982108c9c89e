import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { commandOf } from './shell-command.ts'
import { SimRandom } from './sim/random.ts'
import { skip } from './testing/skip.ts'
import { skipWithout } from './testing/skip-without.ts'
import { SEED } from './testing/test-run.ts'

describe('base/shell-command', () => {
  it('passes any word through a shell unchanged', function () {
    if (process.platform === 'win32') skip(this, 'Windows has no POSIX shell')
    skipWithout(this, 'sh')
    const random = new SimRandom(String(SEED))
    const parts = [...' ;&|\'"`$\\!*?~#=(){}[]-é', 'C:\\', 'echo']
    const words = Array.from({ length: 1000 }, (_, at) =>
      Array.from({ length: at % 6 }, () => random.pick(parts)).join(''),
    )
    const output = execFileSync('sh', { input: commandOf('printf', ['%s\\n'], words) }).toString()
    assert.deepEqual(output.split('\n').slice(0, -1), words)
  })

  for (const [value, mark] of Object.entries({ win32: '"', linux: "'", darwin: "'" })) {
    it(`quotes paths and names with ${mark} on ${value}`, () => {
      const words = ['three\\node-2.properties', '\\\\host\\Zoë M\\a', 'my app; echo #', 'a&b']
      const own = Object.getOwnPropertyDescriptor(process, 'platform')!
      Object.defineProperty(process, 'platform', { value })
      const command = commandOf('odradek start', words)
      Object.defineProperty(process, 'platform', own)
      assert.equal(command, `odradek start ${words.map((word) => mark + word + mark).join(' ')}`)
    })
  }

  it('does not let a name pose as an option or start another line', () => {
    assert.equal(
      commandOf('odradek group delete', ['--yes'], ['-b', 'x']),
      'odradek group delete -b x -- --yes',
    )
    assert.equal(commandOf('odradek group delete', ['a\nb']), '')
  })
})
