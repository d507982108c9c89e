import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { freePort } from '../../../base/testing/free-ports.ts'
import { PROGRAM } from '../../../base/testing/program.ts'
import { EXIT } from '../../client/session.ts'

describe('cli/commands/security/user', () => {
  it('rejects the name of anonymous clients before it connects', async () => {
    const words = ['user', 'add', 'ANONYMOUS', '-b', `127.0.0.1:${await freePort()}`]
    const result = spawnSync(process.execPath, [PROGRAM, ...words], { encoding: 'utf8' })
    assert.match(result.stderr, /the name ANONYMOUS is reserved/)
    assert.equal(result.status, EXIT.usage)
  })
})
