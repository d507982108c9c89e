import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

const ROOT = join(import.meta.dirname, '../../')

function run(names: string[], ...options: string[]) {
  const files = names.map((name) => `tools/test/testdata/${name}.suite.ts`)
  const args = ['tools/test/run.ts', ...files, ...options]
  return spawnSync(process.execPath, args, { cwd: ROOT, encoding: 'utf8' })
}

describe('tools/test/run', () => {
  it('applies the default timeout, and lets a test set a shorter or longer one', () => {
    const { status, stdout } = run(['timeouts'], '--timeout', '0.05')
    assert.equal(status, 1)
    assert.match(stdout, /uses the default\n.*Timeout of 50ms/)
    assert.match(stdout, /sets a shorter timeout\n.*Timeout of 10ms/)
    assert.match(stdout, /^1 passed, 2 failed, 0 skipped$/m)
  })

  it('names a file whose worker dies, reports another file in full, and closes once', () => {
    const { status, stdout } = run(['killed', 'outcomes'])
    assert.equal(status, 1)
    assert.match(stdout, /killed\.suite\.ts: running the file/)
    assert.match(stdout, /^skipped: outcomes > is skipped: it needs a tape drive$/m)
    assert.match(stdout, /fails with a cause\n.*outer\n.*outcomes\.suite\.ts.*cause: .*1n !== 2n/s)
    assert.match(stdout, /leaves a rejection unhandled\n.*nobody waits/)
    assert.deepEqual(stdout.match(/^\d+ passed, .*/gm), ['1 passed, 3 failed, 1 skipped'])
  })

  it('fails the remaining files when its last worker dies', () => {
    const { status, stdout } = run(['killed', 'outcomes'], '-j', '1')
    assert.equal(status, 1)
    assert.match(stdout, /^0 passed, 2 failed, 0 skipped$/m)
  })
})
