/** Runs a copy of `.ci/long` with three tiny parts in a temporary repository. */
import assert from 'node:assert/strict'
import { execFileSync, type SpawnSyncReturns, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../../base/testing/skip.ts'
import { ROOT } from '../test/files.ts'

const MODULES = [
  'tools/ci/long',
  'tools/ci/outcomes',
  'tools/test/files',
  'base/testing/flags',
  'base/testing/unchecked',
]
const PARTS = `
export const PARTS = [
  { name: 'good', commands: ['true'] },
  { name: 'bad', commands: ['false 1'] },
  { name: 'partial', commands: ['node skips.js'] },
]
export const searchParts = (seed) => [{ name: 'good', commands: ['false ' + seed] }]`
const SKIPS = `
const { printUnchecked } = await import(new URL('base/testing/unchecked.ts', import.meta.url))
printUnchecked('disks: this needs root')`

describe('tools/ci/long', () => {
  let cwd: string
  beforeEach(() => {
    cwd = mkdtempSync(join(tmpdir(), 'odradek-long-'))
  })
  afterEach(() => rmSync(cwd, { recursive: true, force: true }))

  const long = (...args: string[]): SpawnSyncReturns<string> =>
    spawnSync(process.execPath, ['tools/ci/long.ts', ...args], { cwd, encoding: 'utf8' })
  const commit = (): void => {
    const settings = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false']
    execFileSync('git', ['add', '.'], { cwd })
    execFileSync('git', [...settings.flatMap((one) => ['-c', one]), 'commit', '-nm.'], { cwd })
  }

  it('resumes on the same commit, and explains each part that has not passed', function () {
    if (spawnSync('bash', ['-c', 'git init'], { cwd }).status !== 0)
      skip(this, 'needs bash and git')
    for (const name of MODULES) cpSync(join(ROOT, `${name}.ts`), join(cwd, `${name}.ts`))
    writeFileSync(join(cwd, 'tools/ci/parts.ts'), PARTS)
    writeFileSync(join(cwd, 'skips.js'), SKIPS)
    cpSync(join(ROOT, 'package.json'), join(cwd, 'package.json'))
    writeFileSync(join(cwd, '.gitignore'), 'dist')
    commit()
    assert.equal(long('good').status, 0)
    const [one, other] = [long('--search').stdout, long('--search').stdout]
    assert.match(one, /good: FAILED.*\n {2}false \d+\n/)
    assert.notEqual(/false \d+/.exec(one)![0], /false \d+/.exec(other)![0])
    assert.match(long('--status').stdout, /good: passed.*\nbad: not run/)
    const resumed = long('--resume')
    assert.equal(resumed.status, 1)
    assert.doesNotMatch(resumed.stdout, /\[good\]/)
    assert.match(resumed.stdout, /good: passed.*\nbad: FAILED.*\n {2}false 1\n/)
    assert.match(resumed.stdout, /partial: incomplete.*\n {2}disks: this needs root\n/)
    assert.equal(long('--status', 'partial').status, 1)
    assert.match(long('--resume').stdout, /\[bad\].*\[partial\]/s)
    writeFileSync(join(cwd, 'change'), '')
    assert.match(long('--resume').stdout, /\[good\]/)
    commit()
    assert.match(long('--status').stdout, /good: not run/)
  })
})
