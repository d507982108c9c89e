/** Tests how `odradek` chooses between the bundle and the modules, with tiny stand-ins for both. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  appendFileSync,
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  utimesSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { ROOT } from '../deploy/tools.ts'
import { writeCompiled } from './program.ts'
import { recordStartCache } from './start-cache.ts'
import { isUpToDate } from './up-to-date.ts'

/** A preloaded script that prints whether V8 rejected the code cache. */
const LISTEN = `
const vm = require('node:vm')
vm.Script = class extends vm.Script {
  constructor(source, options) {
    super(source, options)
    process.stdout.write(\`rejected: \${this.cachedDataRejected}, \`)
  }
}`

const codeThatPrints = (words: string) =>
  `exports.main = () => { process.stdout.write('${words}') }`

describe('tools/release/program', () => {
  let root: string
  let folder: string
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'odradek-program-'))
    folder = join(root, 'dist/node')
    mkdirSync(folder, { recursive: true })
    copyFileSync(PROGRAM, join(folder, 'odradek.cjs'))
    mkdirSync(join(root, 'dist/cli'))
    writeFileSync(join(root, 'dist/cli/main.js'), `process.stdout.write('modules')`)
    mkdirSync(join(root, 'dist/.tsbuildinfo'))
    writeFileSync(join(root, 'dist/.tsbuildinfo/node'), '')
    writeFileSync(join(root, 'listen.cjs'), LISTEN)
  })
  afterEach(() => rmSync(root, { recursive: true, force: true }))

  it('runs only on the Node.js versions that package.json allows', () => {
    const { engines } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
    const [major, minor] = engines.node.slice('>='.length).split('.').map(Number)
    const startAs = (version: string) => {
      const preload = join(root, 'version.cjs')
      writeFileSync(
        preload,
        `Object.defineProperty(process.versions, 'node', {value:'${version}'})`,
      )
      const args = ['--require', preload, join(folder, 'odradek.cjs')]
      return spawnSync(process.execPath, args, { encoding: 'utf8' })
    }
    for (const version of [`${major}.${minor}.0`, `${major + 1}.0.0`]) {
      assert.equal(startAs(version).stdout, 'modules')
    }
    for (const version of [`${major}.${minor - 1}.9`, `${major - 2}.${minor + 1}.0`]) {
      const { status, stderr } = startAs(version)
      assert.equal(status, 1)
      assert.ok(stderr.includes(`${major}.${minor} or newer is required, but this is ${version}`))
    }
  })

  const output = (...flags: string[]): string => {
    const words = ['--require', join(root, 'listen.cjs'), ...flags, join(folder, 'odradek.cjs')]
    const { stdout, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8' })
    assert.equal(stderr, '')
    return stdout
  }

  it('uses the V8 code cache, and runs without it if V8 rejects it', async () => {
    await writeCompiled(folder, codeThatPrints('one'))
    assert.equal(output(), 'rejected: false, one')
    assert.equal(output('--max-lazy'), 'rejected: true, one')
  })

  it('caches only the functions that a start runs, or all if that start is unusable', async () => {
    const ready = 'if (process.send?.({})) setInterval(() => {}, 1000)'
    const cases = [
      [ready, 'start'],
      ['if (process.send) process.exit(1)', 'all'],
      [`require('node:v8').setFlagsFromString('--expose-gc'); ${ready}`, 'all'],
    ]
    for (const [start, expected] of cases) {
      const code = `exports.other = () => 'unusedText'; exports.main = () => { ${start} }`
      assert.equal(await writeCompiled(folder, code), expected)
      const cache = readFileSync(join(folder, 'program.v8'))
      assert.equal(cache.includes('unusedText'), expected === 'all')
      assert.equal(output(), 'rejected: false, ')
    }
  })

  it('can record the start of the real program', async () => {
    const path = join(ROOT, 'dist/node/program.cjs')
    assert.ok(await recordStartCache(readFileSync(path, 'latin1'), path))
  })

  it('uses the code cache when the source has non-ASCII characters', async () => {
    await writeCompiled(
      folder,
      `exports.main = () => { process.stdout.write('a“b'.replace(/[“”]/, 'é')) }`,
    )
    assert.equal(output(), 'rejected: false, aéb')
  })

  it('appears by name in stack traces', async () => {
    await writeCompiled(folder, `exports.main = () => { process.stdout.write(new Error().stack) }`)
    assert.match(output(), /^rejected: false, Error\n {4}at \w+\.main \(program\.cjs:1:/)
    rmSync(join(folder, 'program.v8'))
    assert.match(output(), /Error\n {4}at \w+\.main \(program\.cjs:1:/)
  })

  it('ignores a code cache of another program or location', async () => {
    await writeCompiled(folder, codeThatPrints('one'))
    const compiled = join(folder, 'program.v8')
    copyFileSync(compiled, join(root, 'program.v8'))
    await writeCompiled(folder, codeThatPrints('two'))
    copyFileSync(join(root, 'program.v8'), compiled)
    assert.equal(output(), 'rejected: undefined, two')
    await writeCompiled(folder, codeThatPrints('two'))
    appendFileSync(compiled, '-of-another-kind')
    assert.equal(output(), 'rejected: undefined, two')
    rmSync(compiled)
    assert.equal(output(), 'rejected: undefined, two')
  })

  it('ignores a corrupt code cache', async () => {
    await writeCompiled(folder, codeThatPrints('intact'))
    const compiled = join(folder, 'program.v8')
    const bytes = readFileSync(compiled)
    bytes.write('broken', bytes.indexOf('intact'))
    writeFileSync(compiled, bytes)
    assert.equal(output(), 'rejected: undefined, intact')
  })

  it('has a bin entry that says what to do before the first build', () => {
    const { bin } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
    const command = join(root, bin.odradek)
    rmSync(join(root, 'dist'), { recursive: true })
    mkdirSync(dirname(command), { recursive: true })
    copyFileSync(join(ROOT, bin.odradek), command)
    const { status, stderr } = spawnSync(process.execPath, [command], { encoding: 'utf8' })
    assert.equal(status, 1)
    assert.match(stderr, /npm run build/)
  })

  it('is not used if the compiler has run since it was built', async () => {
    assert.equal(output(), 'modules')
    await writeCompiled(folder, codeThatPrints('one'))
    assert.match(output(), /one/)
    writeFileSync(join(root, 'dist/.tsbuildinfo/log'), '')
    assert.equal(output(), 'modules')
  })

  it('is rebuilt after a compile, an install or a change of Node version', async () => {
    const isWritten = () => !isUpToDate(root)
    assert.equal(isWritten(), true)
    writeFileSync(join(folder, 'program.licences.txt'), '')
    await writeCompiled(folder, codeThatPrints('one'))
    assert.equal(isWritten(), false)
    const later = Date.now() / 1000 + 5
    for (const path of ['dist/.tsbuildinfo/log', 'node_modules/.package-lock.json']) {
      mkdirSync(dirname(join(root, path)), { recursive: true })
      writeFileSync(join(root, path), '')
      utimesSync(join(root, path), later, later)
      assert.equal(isWritten(), true, path)
      rmSync(join(root, path))
    }
    assert.equal(isWritten(), false)
    appendFileSync(join(folder, 'program.v8'), '-of-another-kind')
    assert.equal(isWritten(), true)
  })

  it('can be run by its name, as npx does', () => {
    const { status, error } = spawnSync(join(ROOT, 'cli/bin.cjs'), ['--version'])
    assert.deepEqual({ status, error }, { status: 0, error: undefined })
  })

  it('ignores a stray file next to the source folders', async () => {
    await writeCompiled(folder, codeThatPrints('one'))
    writeFileSync(join(root, 'dist/.DS_Store'), '')
    assert.equal(output(), 'rejected: false, one')
  })
})
