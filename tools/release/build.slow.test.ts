/** Runs the build in a tiny project, whose bundling step does nothing. */
import assert from 'node:assert/strict'
import { type SpawnSyncReturns, spawnSync } from 'node:child_process'
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { ROOT } from '../test/files.ts'

describe('tools/release/build', () => {
  let root: string
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  const copyOptions = (): void =>
    copyFileSync(join(ROOT, 'tsconfig.base.json'), join(root, 'tsconfig.base.json'))
  const build = (...args: string[]): SpawnSyncReturns<string> =>
    spawnSync(process.execPath, [join(ROOT, 'tools/release/build.js'), ...args], {
      cwd: root,
      encoding: 'utf8',
    })

  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'odradek-build-'))
    copyOptions()
    write('package.json', '{ "type": "module" }')
    write('tsconfig.json', '{ "references": [{ "path": "node" }, { "path": "tools" }] }')
    write('tools/release/bundle.ts', 'export function bundle(): void {}')
    write('node/one.ts', 'export const one: string = 1')
    write('node/one.test.ts', '')
  })
  afterEach(() => rmSync(root, { recursive: true, force: true }))

  it('compiles only what is needed and has changed, and ignores type errors', () => {
    assert.match(build('--product').stderr, /of 2 files\n$/)
    const marker = join(root, 'dist/.tsbuildinfo/unchecked')
    rmSync(marker)
    assert.match(build().stderr, /of 1 files\n$/)
    assert.equal(existsSync(marker), false, 'a test does not outdate the bundles')
    assert.equal(build().stderr, '')
    write('node/one.ts', 'export const one = 2')
    assert.match(build().stderr, /of 1 files\n$/)
    assert.match(readFileSync(join(root, 'dist/node/one.js'), 'utf8'), /one = 2/)
    copyOptions()
    assert.match(build().stderr, /of 3 files\n$/)
  })

  it('leaves no stale output after a deletion, a rename or an interrupted build', () => {
    const compiled = (): string => readFileSync(join(root, 'dist/node/one.js'), 'utf8')
    const marker = join(root, 'dist/.tsbuildinfo/unchecked')
    write('node/older.ts', 'export const one = 0')
    write('node/deleted.ts', '')
    build()
    rmSync(marker)
    rmSync(join(root, 'node/deleted.ts'))
    build()
    const isDeleted = !existsSync(join(root, 'dist/node/deleted.js')) && existsSync(marker)
    renameSync(join(root, 'node/older.ts'), join(root, 'node/one.ts'))
    build()
    const isRenamed = compiled().includes('one = 0')
    write('dist/node/one.js', '')
    build()
    assert.deepEqual(
      { isDeleted, isRenamed, isCompleted: compiled() !== '' },
      { isDeleted: true, isRenamed: true, isCompleted: true },
    )
  })

  it('fails for as long as a source has a syntax error', () => {
    write('node/one.ts', 'export const = (')
    for (const { status, stderr } of [build(), build()]) {
      assert.equal(status, 1)
      assert.match(stderr, /node\/one\.ts/)
    }
  })
})
