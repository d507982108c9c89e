/** Runs a copy of `.ci/long` with two tiny parts in a temporary repository. */
import assert from 'node:assert/strict'
import { execFileSync, type SpawnSyncReturns, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { ROOT } from '../test/files.ts'

const MODULES = ['tools/ci/long', 'tools/ci/outcomes', 'tools/test/files', 'base/testing/flags']
const PARTS = `
export const PARTS = [
  { name: 'good', commands: ['true'] },
  { name: 'bad', commands: ['false $SEED'] },
]
export const commandsOf = (part) => part.commands`

describe('tools/ci/long', () => {
  let cwd: string
  beforeEach(() => {
    cwd = mkdtempSync(join(tmpdir(), 'odradek-long-'))
  })
  afterEach(() => rmSync(cwd, { recursive: true, force: true }))

  const long = (...args: string[]): SpawnSyncReturns<string> =>
    spawnSync(process.execPath, ['dist/tools/ci/long.js', ...args], { cwd, encoding: 'utf8' })
  const commit = (): void => {
    const settings = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false']
    execFileSync('git', ['add', '.'], { cwd })
    execFileSync('git', [...settings.flatMap((one) => ['-c', one]), 'commit', '-nm.'], { cwd })
  }

  it('resumes on the same commit, and prints the seed of a failure', function () {
    if (spawnSync('bash', ['-c', 'git init'], { cwd }).status !== 0)
      skip(this, 'needs bash and git')
    for (const name of MODULES) cpSync(join(ROOT, `dist/${name}.js`), join(cwd, `dist/${name}.js`))
    writeFileSync(join(cwd, 'dist/tools/ci/parts.js'), PARTS)
    writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
    writeFileSync(join(cwd, '.gitignore'), 'dist')
    commit()
    assert.equal(long('good').status, 0)
    assert.match(long('--status').stdout, /good: passed.*\nbad: not run/)
    const resumed = long('--resume')
    assert.equal(resumed.status, 1)
    assert.doesNotMatch(resumed.stdout, /\[good\]/)
    assert.match(resumed.stdout, /good: passed.*\nbad: FAILED.*\n {2}false \d+\n/)
    assert.match(long('--resume').stdout, /\[bad\]/)
    writeFileSync(join(cwd, 'change'), '')
    assert.match(long('--resume').stdout, /\[good\]/)
    commit()
    assert.match(long('--status').stdout, /good: not run/)
  })
})
