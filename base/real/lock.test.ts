/** Real full and damaged file systems are tested in chaos-tests/durability, which needs root. */

import assert from 'node:assert/strict'
import childProcess from 'node:child_process'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../testing/skip.ts'
import { until } from '../testing/until.ts'
import { holderOf, lockFile } from './lock.ts'
import { addClaim, claimsOn } from './lock-claims.ts'

const ORIGINALS = {
  writeFileSync: fs.writeFileSync,
  linkSync: fs.linkSync,
  symlinkSync: fs.symlinkSync,
  readFileSync: fs.readFileSync,
}
type Call = keyof typeof ORIGINALS

const DEAD_PID = 2 ** 22 + 1
const LEFTOVERS: Readonly<Record<string, (path: string) => unknown>> = {
  'no lock': () => {},
  'a stale file': (path) => fs.writeFileSync(path, `{"pid":${DEAD_PID},"started":"","nonce":"a"}`),
  'a torn file': (path) => fs.writeFileSync(path, '{'),
  'a stale link': (path) => fs.symlinkSync(`${DEAD_PID},a,1`, path),
  'a stale claim': (path) => addClaim(path, `${DEAD_PID},a,1`),
}
const SHORTAGES: Readonly<Record<string, readonly Call[]>> = {
  'data blocks': ['writeFileSync'],
  inodes: ['writeFileSync', 'symlinkSync'],
  'directory entries': ['writeFileSync', 'symlinkSync', 'linkSync'],
}
/** The errors of `link` on exFAT under Linux, macOS and Windows. */
const WITHOUT_LINKS = ['EPERM', 'ENOTSUP', 'EISDIR']

describe('base/real/lock', () => {
  let directory: string
  let path: string

  /** Makes exactly these calls fail for paths in the directory, whenever `isFailing` says so. */
  function fail(calls: readonly Call[], code = 'ENOSPC', isFailing = () => true): void {
    Object.assign(fs, ORIGINALS)
    for (const call of calls) {
      const failing = (...args: unknown[]) => {
        const isInside = args.some((one) => typeof one === 'string' && one.startsWith(directory))
        if (!isInside || !isFailing()) return Reflect.apply(ORIGINALS[call], fs, args)
        throw Object.assign(new Error(code), { code, syscall: call.replace(/(File)?Sync/, '') })
      }
      Object.assign(fs, { [call]: failing })
    }
    syncBuiltinESMExports()
  }

  beforeEach(() => {
    directory = fs.mkdtempSync(join(tmpdir(), 'odradek-lock-'))
    path = join(directory, '.lock')
  })

  afterEach(() => {
    fail([])
    fs.rmSync(directory, { recursive: true })
  })

  function leave(test: Mocha.Context, leftover: string): void {
    if (leftover === 'a stale link' && process.platform === 'win32') {
      skip(test, 'on Windows, a lock is never a symbolic link')
    }
    LEFTOVERS[leftover]!(path)
  }

  function assertExclusive(): void {
    const lock = lockFile(path)
    assert.ok(lock !== undefined)
    assert.equal(lockFile(path), undefined)
    assert.equal(holderOf(path)?.pid, process.pid)
    fail([])
    assert.equal(lockFile(path), undefined, 'also once the calls succeed')
    lock.release()
    assert.deepEqual([fs.readdirSync(directory), claimsOn(path)], [[], []])
  }

  for (const code of WITHOUT_LINKS) {
    for (const leftover of Object.keys(LEFTOVERS)) {
      it(`is exclusive on a disk that rejects links with ${code} and has ${leftover}`, function () {
        leave(this, leftover)
        fail(['linkSync', 'symlinkSync'], code)
        assertExclusive()
      })
    }
  }

  it('is not taken over while it is still empty, on a disk without links', () => {
    fail(['linkSync'], 'EPERM')
    const lock = lockFile(path)!
    assert.equal(JSON.parse(fs.readFileSync(path, 'utf8')).pid, process.pid)
    fs.truncateSync(path)
    assert.equal(lockFile(path), undefined)
    lock.release()
  })

  it('is not held without its file, if a rival has removed that while it was empty', () => {
    fail(['linkSync'], 'EPERM')
    const writeFileSync: typeof fs.writeFileSync = (file, ...rest) => {
      if (file !== path) ORIGINALS.writeFileSync(file, ...rest)
    }
    Object.assign(fs, { writeFileSync })
    syncBuiltinESMExports()
    assert.equal(lockFile(path), undefined)
    assert.deepEqual(claimsOn(path), [])
  })

  for (const [shortage, calls] of Object.entries(SHORTAGES)) {
    for (const leftover of Object.keys(LEFTOVERS)) {
      it(`is exclusive on a disk without ${shortage} that has ${leftover}`, function () {
        leave(this, leftover)
        fail(calls)
        assertExclusive()
      })
    }

    it(`respects a lock that was taken before the disk ran out of ${shortage}`, () => {
      const lock = lockFile(path)!
      fail(calls)
      assert.equal(lockFile(path), undefined)
      lock.release()
    })
  }

  it('writes the lock, which earlier releases respect, as soon as there is space', async () => {
    fail(SHORTAGES['directory entries']!)
    const lock = lockFile(path)!
    fail([])
    await until('the claim is replaced', () => claimsOn(path).length === 0)
    assert.equal(JSON.parse(fs.readFileSync(path, 'utf8')).pid, process.pid)
    lock.release()
    assert.deepEqual(fs.readdirSync(directory), [])
  })

  it('takes over a lock that cannot be read', () => {
    fs.writeFileSync(path, 'bad')
    const isBad = () => fs.statSync(path, { throwIfNoEntry: false })?.size === 3
    fail(['readFileSync'], 'EIO', isBad)
    const lock = lockFile(path)
    fail([])
    assert.equal(holderOf(path)?.pid, process.pid)
    lock!.release()
  })

  for (const platform of ['darwin', 'win32']) {
    describe(`on ${platform}`, () => {
      const ownPlatform = Object.getOwnPropertyDescriptor(process, 'platform')!
      const ownSpawnSync = childProcess.spawnSync
      let launches: number
      /** The output of `ps` or PowerShell, or null if the program is missing. */
      let stdout: string | null
      let fresh: typeof import('./lock.ts')
      let imports = 0

      beforeEach(async () => {
        fresh = await import(`./lock.ts?${platform}${imports++}`)
        launches = 0
        const spawnSync = () => {
          launches++
          return { stdout }
        }
        Object.assign(childProcess, { spawnSync })
        syncBuiltinESMExports()
        Object.defineProperty(process, 'platform', { value: platform })
      })

      afterEach(() => {
        Object.defineProperty(process, 'platform', ownPlatform)
        childProcess.spawnSync = ownSpawnSync
      })

      it('asks for its own start time only once', () => {
        stdout = '500'
        const locks = ['a', 'b', 'c'].map((name) => fresh.lockFile(path + name)!)
        assert.equal(fresh.lockFile(`${path}a`), undefined)
        for (const lock of locks) lock.release()
        assert.equal(launches, 1)
      })

      it('takes the lock of an existing process only if its start time is known to differ', () => {
        for (const started of ['', '/500', '/501']) {
          for (stdout of [null, '', '500']) {
            fs.writeFileSync(path, JSON.stringify({ pid: process.ppid, started, nonce: 'a' }))
            const isKnown = started !== '' && stdout === '500'
            const isStale = isKnown && started === '/501'
            const holder = isStale ? undefined : { pid: process.ppid, isVerified: isKnown }
            assert.deepEqual(fresh.holderOf(path), holder)
            assert.equal(fresh.lockFile(path) !== undefined, isStale, `${started} ${stdout}`)
          }
        }
      })
    })
  }
})
