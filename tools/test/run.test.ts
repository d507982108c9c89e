import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

describe('tools/test/run', () => {
  it('applies the default timeout, and lets a test set a shorter or longer one', () => {
    const args = ['dist/tools/test/run.js', 'tools/test/testdata/timeouts.suite.ts']
    const { status, stdout } = spawnSync(process.execPath, [...args, '--timeout', '0.05'], {
      cwd: ROOT,
      encoding: 'utf8',
    })
    assert.equal(status, 1)
    assert.match(stdout, /uses the default\n.*Timeout of 50ms/)
    assert.match(stdout, /sets a shorter timeout\n.*Timeout of 10ms/)
    assert.match(stdout, /^1 passed, 2 failed, 0 skipped$/m)
  })
})
