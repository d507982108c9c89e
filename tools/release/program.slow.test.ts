/** Tests how `odradek` starts its bundle and caches its code, with a tiny stand-in for it. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  appendFileSync,
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { skip } from '../../base/testing/skip.ts'
import { OLDEST_NODE, ROOT } from '../test/files.ts'
import { withDigest, writeCompiled } from './program.ts'
import { recordStartCache } from './start-cache.ts'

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
    writeFileSync(join(root, 'package.json'), `{ "engines": { "node": ">=${OLDEST_NODE}" } }`)
    writeFileSync(join(root, 'listen.cjs'), LISTEN)
  })
  afterEach(() => rmSync(root, { recursive: true, force: true }))

  it('runs only on the Node.js versions that package.json allows', () => {
    const [major, minor] = OLDEST_NODE.split('.').map(Number) as [number, number]
    writeFileSync(join(folder, 'program.cjs'), codeThatPrints('started'))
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
      assert.equal(startAs(version).stdout, 'started')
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

  describe("the user's code cache", () => {
    const [COLD, WARM] = ['rejected: undefined, one', 'rejected: false, one']
    const inHome = (path = '') => join(root, 'home', path)
    const CACHE = '.cache/odradek/topic.v8'
    const install = (code: string, name = 'program.cjs') =>
      writeFileSync(join(folder, name), withDigest(code).program)
    const command = (words = 'topic', env: NodeJS.ProcessEnv = {}) => {
      const args = [
        '-r',
        join(root, 'listen.cjs'),
        join(folder, 'odradek.cjs'),
        ...words.split(' '),
      ]
      const options = { encoding: 'utf8', env: { HOME: inHome(), ...env }, cwd: root } as const
      const { stdout, stderr } = spawnSync(process.execPath, args, options)
      return stdout + stderr
    }
    beforeEach(function () {
      if (process.platform === 'win32') skip(this, 'Windows has no such cache')
      mkdirSync(inHome(), 0o755)
      install(codeThatPrints('one'))
    })

    it('is written privately, and replaced when it is stale, corrupt or for other flags', () => {
      assert.deepEqual([command(), command()], [COLD, WARM])
      assert.equal(statSync(inHome(CACHE)).mode & 0o077, 0)
      const bytes = readFileSync(inHome(CACHE))
      bytes.write('two', bytes.indexOf('one'))
      writeFileSync(inHome(CACHE), bytes)
      assert.deepEqual([command(), command()], [COLD, WARM])
      assert.equal(command('topic', { NODE_OPTIONS: '--jitless' }), 'rejected: true, one')
      assert.deepEqual([command(), command()], ['rejected: true, one', WARM])
      install(codeThatPrints('two'))
      assert.equal(command(), 'rejected: undefined, two')
    })

    it('is not loaded from a place that another user can write', () => {
      command()
      for (const path of [CACHE, '.cache/odradek', '.cache', '', '..'].map(inHome)) {
        const { mode, uid, gid } = statSync(path)
        const changes = [0o020, 0o002].map((bit) => () => chmodSync(path, mode | bit))
        if (uid === 0) changes.push(() => chownSync(path, 1, gid))
        for (const change of changes) {
          change()
          assert.equal(command(), COLD, path)
          chmodSync(path, mode)
          chownSync(path, uid, gid)
        }
      }
      assert.equal(command(), WARM)
      chmodSync(inHome('.cache/odradek'), 0o1777)
      assert.equal(command(), COLD)
    })

    it('is not reached through a link to a shared place', () => {
      command()
      mkdirSync(inHome('shared'))
      chmodSync(inHome('shared'), 0o777)
      for (const path of [CACHE, '.cache/odradek']) {
        const moved = inHome(`shared/${path.length}`)
        renameSync(inHome(path), moved)
        symlinkSync(moved, inHome(path))
        assert.equal(command(), COLD, path)
      }
    })

    it('is not written by a node, by a failure, or without a usable home', () => {
      writeFileSync(inHome('file'), '')
      for (const HOME of ['', 'home', inHome('file'), inHome('missing')])
        assert.equal(command('topic', { HOME }), COLD)
      assert.equal(command('topic', { NODE_DISABLE_COMPILE_CACHE: '1' }), COLD)
      for (const words of ['start', '../topic']) assert.equal(command(words), COLD)
      assert.ok(!existsSync(inHome('.cache')) && !existsSync(inHome('missing')))
      install('exports.main = () => { process.exitCode = 1 }')
      command()
      assert.ok(!existsSync(inHome(CACHE)))
    })

    it('serves the smaller bundle of the commands that it lists', () => {
      install(codeThatPrints('small'), 'commands.cjs')
      writeFileSync(join(folder, 'commands.txt'), 'group\ntopic')
      assert.deepEqual(
        [command(), command(), command('top')],
        ['rejected: undefined, small', 'rejected: false, small', COLD],
      )
    })
  })

  it('has each listed command in the smaller bundle', () => {
    for (const name of readFileSync(join(ROOT, 'dist/node/commands.txt'), 'utf8').split('\n')) {
      const { stdout } = spawnSync(process.execPath, [PROGRAM, name, '-h'], { encoding: 'utf8' })
      assert.ok(stdout.startsWith(`Usage: odradek ${name} `), name)
    }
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

  it('can be run by its name, as npx does', () => {
    const { status, error } = spawnSync(join(ROOT, 'cli/bin.cjs'), ['--version'])
    assert.deepEqual({ status, error }, { status: 0, error: undefined })
  })
})
