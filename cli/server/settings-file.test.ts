import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { readSettingsFile } from './settings-file.ts'

describe('cli/server/settings-file', () => {
  it('does not read another log directory because of a Latin-1 byte in a comment', () => {
    const folder = mkdtempSync(join(tmpdir(), 'odradek-test-'))
    const file = join(folder, 'server.properties')
    writeFileSync(file, 'log.dirs=/café\n')
    writeFileSync(file, '# é', { encoding: 'latin1', flag: 'a' })
    assert.throws(() => readSettingsFile(file), /line 2 of .*server.properties .*save it as UTF-8/)
    writeFileSync(file, 'log.dirs=/café\n# é')
    assert.match(readSettingsFile(file), /café/)
    rmSync(folder, { recursive: true })
  })
})
