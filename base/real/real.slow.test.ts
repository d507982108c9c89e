/** Tests of behavior that only the real implementations have. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { constants, tmpdir } from 'node:os'
import { join } from 'node:path'
import { CorruptionError, isShortage, StorageError, UserError } from '../errors.ts'
import type { Kv } from '../kv.ts'
import { SILENT } from '../logger.ts'
import { SimRandom } from '../sim/random.ts'
import { SimWorld } from '../sim/world.ts'
import { skipWithoutIpv6 } from '../testing/ipv6.ts'
import { skip } from '../testing/skip.ts'
import { assertCovered, SEED } from '../testing/test-run.ts'
import { until } from '../testing/until.ts'
import { asStorageError, RealDisk, withRetries } from './disk.ts'
import { spaceOf } from './disk-space.ts'
import { realKvStores } from './kv.ts'
import { isSameStart, startBySystem } from './lock.ts'
import { realLogger } from './logger.ts'
import { realNetwork } from './network.ts'
import { realWorld } from './world.ts'

describe('base/real', () => {
  let directory: string
  beforeEach(() => {
    directory = fs.mkdtempSync(join(tmpdir(), 'odradek-'))
  })
  afterEach(() => fs.rmSync(directory, { recursive: true }))

  describe('disk', () => {
    it('treats EDQUOT and ENFILE as shortages, unless an fsync reports them', () => {
      const convert = (fields: object, action: 'open' | 'write' | 'sync') => {
        return asStorageError(Object.assign(new Error(), { syscall: action }, fields), 'f', action)
      }
      const unnamedQuota = { code: 'UNKNOWN', errno: -constants.errno.EDQUOT }
      assert.ok(isShortage(convert(unnamedQuota, 'write')))
      assert.ok(isShortage(convert({ code: 'ENFILE' }, 'open')))
      assert.ok(!isShortage(convert({ code: 'EDQUOT' }, 'sync')))
    })

    it('names an error that has no storage code of its own', () => {
      for (const [code, errno, expected] of [
        ['EPERM', -constants.errno.EPERM, 'EPERM'],
        ['UNKNOWN', -constants.errno.EBADMSG, 'EBADMSG'],
        ['Unknown system error -1170', -1170, 'errno 1170'],
      ]) {
        const cause = Object.assign(new Error(), { syscall: 'open', code, errno })
        const error = asStorageError(cause, 'f', 'open') as Error
        assert.equal(error.message, `open f: ${expected}`)
      }
    })

    it('respects the lock that a process took on a full disk until it has ended', function () {
      if (process.platform !== 'linux') skip(this, 'the start of a process is read from /proc')
      const path = join(directory, '.lock')
      const started = fs.readFileSync('/proc/self/stat', 'utf8').split(') ')[1]!.split(' ')[19]
      fs.symlinkSync(`${process.pid},abc,${started}`, path)
      assert.equal(new RealDisk().lock(path), undefined)
      fs.unlinkSync(path)
      fs.symlinkSync(`${process.pid},abc,1`, path)
      new RealDisk().lock(path)!.release()
      assert.deepEqual(fs.readdirSync(directory), [])
    })

    it('counts space in fragments, whatever the preferred size of a transfer is', () => {
      const counts = { ...fs.statfsSync(directory), bsize: 1_048_576, frsize: 512, bavail: 10 }
      assert.equal(spaceOf(counts).freeBytes, 5120)
    })

    it('counts the reserve for root, but not that of the file system', function () {
      if (process.geteuid?.() !== 0) skip(this, 'only root has reserved space')
      const writable = (type: number, blocks: number, bfree: number) =>
        spaceOf({ type, frsize: 4096, blocks, bfree, bavail: 0 }).writableBytes
      const [ext4, btrfs] = [0xef53, 0x9123683e]
      assert.equal(writable(ext4, 171_934, 3583), 0)
      assert.equal(writable(ext4, 10_000_000, 4096 + 10), 10 * 4096)
      assert.equal(writable(btrfs, 65_536, 19_256), 0)
    })

    it('gives a dead process’s lock to exactly one of many starters', async () => {
      const path = join(directory, '.lock')
      const dead = JSON.stringify({ pid: 2 ** 22 + 1, started: '', nonce: 'ab' })
      for (const stale of [dead, '{']) {
        fs.writeFileSync(path, stale)
        const results = await lockInChildren(path)
        assert.deepEqual(results.sort(), ['held', 'refused', 'refused', 'refused'])
        fs.rmSync(path)
        assert.deepEqual(fs.readdirSync(directory), [], 'nothing else is left')
      }
    })

    it('removes a large file in steps, and leaves all of it to a hard link', async () => {
      const [path, backup] = [join(directory, 'large'), join(directory, 'backup')]
      fs.writeFileSync(path, '')
      fs.truncateSync(path, 30_000_000)
      fs.linkSync(path, backup)
      const fd = fs.openSync(path, 'r')
      const disk = new RealDisk()
      await disk.remove(path, { isGradual: true })
      assert.equal(fs.statSync(backup).size, 30_000_000)
      await disk.remove(backup, { isGradual: true })
      const { size } = fs.fstatSync(fd)
      fs.closeSync(fd)
      assert.ok(size <= 8 * 1024 * 1024, `${size} bytes went with the last step`)
      assert.deepEqual(fs.readdirSync(directory), [])
      await assert.rejects(disk.remove(path, { isGradual: true }), /ENOENT/)
    })

    it('retries a rename on Windows while a virus scanner has the file open', () => {
      const held = (times: number, code: string) => () => {
        if (times-- > 0) throw Object.assign(new Error(code), { code, syscall: 'rename' })
      }
      withRetries('win32', held(3, 'EPERM'))
      assert.throws(() => withRetries('win32', held(100, 'EBUSY')), { code: 'EBUSY' })
      assert.throws(() => withRetries('win32', held(1, 'ENOSPC')), { code: 'ENOSPC' })
      assert.throws(() => withRetries('linux', held(1, 'EPERM')), { code: 'EPERM' })
    })

    it('recognises a process on macOS after a time zone change', function () {
      if (spawnSync('ps', ['-o', 'lstart=', '-p', '1']).status !== 0) skip(this, 'there is no ps')
      const { TZ } = process.env
      const seen = ['Asia/Tokyo', 'America/Lima'].map((zone) => {
        process.env['TZ'] = zone
        return startBySystem(process.pid, 'darwin')
      })
      if (TZ === undefined) delete process.env['TZ']
      else process.env['TZ'] = TZ
      assert.match(seen[0]!, /^\/\w/)
      assert.equal(seen[0], seen[1])
    })

    it('takes over a lock after a reboot, even without the boot ID', () => {
      assert.ok(isSameStart('boot1/500', 'boot1/500') && isSameStart('boot1/500', '/500'))
      assert.ok(!isSameStart('boot1/500', 'boot2/500') && !isSameStart('/500', '/501'))
      assert.ok(!isSameStart('boot1/500', ''), 'a process that is dead and not yet reaped')
      const path = join(directory, '.lock')
      const stranger = spawn(process.execPath, ['-e', 'process.stdin.resume()'])
      try {
        // '/1' is a start time that no running process has.
        fs.writeFileSync(path, JSON.stringify({ pid: stranger.pid, started: '/1', nonce: 'ab' }))
        const lock = new RealDisk().lock(path)
        assert.ok(lock !== undefined)
        lock.release()
      } finally {
        stranger.kill()
      }
    })

    it('takes over the lock of a process whose PID was reused', () => {
      const path = join(directory, '.lock')
      fs.writeFileSync(path, JSON.stringify({ pid: process.pid, started: 'before', nonce: 'ab' }))
      const lock = new RealDisk().lock(path)
      assert.ok(lock !== undefined)
      lock.release()
      assert.equal(fs.existsSync(path), false)
    })

    it('reports the path and the cause of a system error', async () => {
      const disk = new RealDisk()
      assert.throws(
        () => disk.readFile(join(directory, 'missing')),
        (error: unknown) => {
          assert.ok(error instanceof StorageError)
          assert.equal(error.code, 'ENOENT')
          assert.equal(error.path, join(directory, 'missing'))
          assert.ok(error.cause instanceof Error)
          return true
        },
      )
      await assert.rejects(disk.remove(directory), StorageError)
    })

    it('continues short reads and writes', () => {
      const file = new RealDisk().open(join(directory, 'a'), 'new')
      const { writeSync, readSync } = fs
      const short = (length: number) => Math.min(length, 7)
      try {
        // Short reads and writes are rare on a real disk, so force them.
        fs.writeSync = ((fd: number, bytes: Buffer, start: number, length: number, at: number) =>
          writeSync(fd, bytes, start, short(length), at)) as typeof fs.writeSync
        fs.readSync = ((fd: number, bytes: Buffer, start: number, length: number, at: number) =>
          readSync(fd, bytes, start, short(length), at)) as typeof fs.readSync
        const bytes = new SimRandom('short').bytes(100)
        file.write(bytes, 10, 100, 5)
        assert.equal(file.size(), 95)
        const target = Buffer.alloc(200)
        assert.equal(file.read(target, 0, 200, 0), 95)
        assert.ok(target.subarray(5, 95).equals(bytes.subarray(10)))
      } finally {
        Object.assign(fs, { writeSync, readSync })
        file.close()
      }
    })
  })

  describe('kv', () => {
    it('detects corruption of any byte, except in the latest writes', async () => {
      const store = join(directory, 'store')
      const random = new SimRandom(SEED)
      const value = random.bytes(600)
      // Write enough to produce both a table and a log.
      const batches = 100
      const kv = await realKvStores.open(store, { isChecked: true })
      for (let batch = 1; batch <= batches; batch++) {
        const keys = ['last', ...Array.from({ length: 100 }, (_, i) => `${batch}/${i}`)]
        await kv.batch(
          keys.map((key) => {
            value.writeUInt32LE(batch)
            return { type: 'put', key: Buffer.from(key), value: Buffer.from(value) }
          }),
        )
      }
      // LevelDB writes the table in the background, and then deletes the first log.
      const logs = () => fs.readdirSync(store).filter((name) => name.endsWith('.log'))
      await until('the table is written', () => logs().length === 1)
      // Copy the open store, to get the state that a killed process leaves behind.
      const killed = join(directory, 'killed')
      fs.cpSync(store, killed, { recursive: true })
      await kv.close()
      const copy = join(directory, 'copy')
      const found = { damage: 0, older: 0, whole: 0 }
      for (let trial = 0; trial < 40; trial++) {
        fs.cpSync(killed, copy, { recursive: true })
        random.pick([flipOneBit, cutOneFile, removeOneFile])(copy, random)
        const last = await lastBatch(copy)
        found[last === undefined ? 'damage' : last < batches ? 'older' : 'whole']++
        fs.rmSync(copy, { recursive: true })
      }
      assertCovered(found.damage > 10 && found.older > 0 && found.whole > 0, JSON.stringify(found))
    })

    it('never returns a corrupt value', async () => {
      const store = join(directory, 'store')
      const random = new SimRandom(SEED)
      const model = new Map<string, Buffer>()
      const kv = await realKvStores.open(store)
      for (let i = 0; i < 200; i++) model.set(`key${i}`, random.bytes(200))
      const writes = [...model].map(([key, value]) => {
        return { type: 'put' as const, key: Buffer.from(key), value }
      })
      await kv.batch(writes)
      await kv.close()
      let found = 0
      for (let trial = 0; trial < 12; trial++) {
        const copy = join(directory, `copy${trial}`)
        fs.cpSync(store, copy, { recursive: true })
        flipOneBit(copy, random)
        found += await damageFound(copy, model)
      }
      assertCovered(found > 0, 'some of the flips hit values or the store’s own checks')
    })

    it('reports a store that cannot be read', async () => {
      const store = join(directory, 'store')
      const kv = await realKvStores.open(store)
      await assert.rejects(realKvStores.open(store), StorageError, 'it is open already')
      await kv.close()
      fs.writeFileSync(join(store, 'CURRENT'), 'MANIFEST-nonsense')
      await assert.rejects(realKvStores.open(store), CorruptionError)
    })
  })

  describe('stores', () => {
    it('are unavailable, without a crash, if LevelDB lacks a native module', () => {
      const program = `
        const { realKvStores } = await import(${JSON.stringify(new URL('kv.ts', import.meta.url))})
        const error = await realKvStores.open(${JSON.stringify(directory)}).catch((one) => one)
        console.log(error.name, realKvStores.missing())`
      const args = ['--input-type=module', '-e', program]
      const env = { ...process.env, npm_config_arch: 'riscv64' } // read by level's addon loader
      const { stdout } = spawnSync(process.execPath, args, { env, encoding: 'utf8' })
      assert.match(stdout, /^StorageError LevelDB .* for \w+ on riscv64/)
      assert.equal(realKvStores.missing(), undefined)
    })
  })

  describe('network', () => {
    it('listens on IPv4 and IPv6 by default, and unmaps IPv4 addresses', async function () {
      await skipWithoutIpv6(this)
      const ignore = { onBytes() {}, onDrain() {}, onClose() {} }
      let tell: (address: string) => void
      const listener = await realNetwork.listen({ host: '', port: 0 }, ({ remoteAddress }) => {
        tell(remoteAddress)
        return ignore
      })
      try {
        for (const host of ['127.0.0.1', '::1']) {
          const seen = new Promise<string>((resolve) => {
            tell = resolve
          })
          const to = { host, port: listener.port, timeoutMs: 5000 }
          const connection = await realNetwork.connect(to, () => ignore)
          assert.equal(await seen, host)
          connection.destroy()
        }
      } finally {
        await listener.close()
      }
    })

    it('explains what to do about an address that is not local', async () => {
      const listen = realNetwork.listen({ host: '203.0.113.1', port: 0 }, () => {
        throw new Error('nobody comes')
      })
      await assert.rejects(listen, (error: unknown) => {
        assert.ok(error instanceof UserError)
        assert.match(error.message, /cannot listen on 203\.0\.113\.1:0 .*0\.0\.0\.0/)
        return true
      })
    })
  })

  describe('logger', () => {
    it('writes timestamped JSON at or above its level', () => {
      const lines: string[] = []
      const logger = realLogger({
        level: 'warn',
        destination: { write: (line) => lines.push(line) },
      })
      logger.info('not this')
      logger.warn('this')
      assert.equal(lines.length, 1)
      const line = JSON.parse(lines[0] ?? '') as { time: string }
      assert.deepEqual(Object.keys(line), ['level', 'time', 'msg'])
      assert.ok(!Number.isNaN(Date.parse(line.time)))
    })

    it('writes audit lines at every level except silent', () => {
      for (const level of ['debug', 'info', 'warn', 'error', 'silent'] as const) {
        const lines: string[] = []
        const destination = { write: (line: string) => lines.push(line) }
        const logger = realLogger({ level, destination }).child({ node: 1 })
        logger.info('changed', { audit: 'change' })
        logger.warn('denied', { audit: 'refusal' })
        const logged = lines.map((line) => JSON.parse(line)).map((one) => [one.level, one.node])
        assert.equal(logged.join(' '), level === 'silent' ? '' : 'info,1 warn,1', level)
      }
    })
  })

  it('injects no faults in production', () => {
    const { rpc } = new SimWorld(1).host('a').world
    const world = realWorld({ logger: SILENT, rpc })
    for (let i = 0; i < 100; i++) assert.equal(world.maybe('anything'), false)
  })
})

const CONTENDERS = 4

/** Races child processes for the lock. Each stays alive until all have tried. */
async function lockInChildren(path: string): Promise<string[]> {
  const disk = new URL('./disk.ts', import.meta.url).href
  const script = `
    import { RealDisk } from ${JSON.stringify(disk)}
    const lock = new RealDisk().lock(${JSON.stringify(path)})
    process.stdout.write(lock === undefined ? 'refused' : 'held')
    process.stdin.on('end', () => process.exit()).resume()`
  const children = Array.from({ length: CONTENDERS }, () => {
    const stdio: ['pipe', 'pipe', 'inherit'] = ['pipe', 'pipe', 'inherit']
    return spawn(process.execPath, ['--input-type=module', '-e', script], { stdio })
  })
  const results = await Promise.all(
    children.map(async ({ stdout }) => String((await once(stdout, 'data'))[0])),
  )
  const ends = children.map((child) => once(child, 'close'))
  for (const child of children) child.stdin.end()
  await Promise.all(ends)
  return results
}

function flipOneBit(directory: string, random: SimRandom): void {
  const names = fs
    .readdirSync(directory)
    .filter((name) => fs.statSync(join(directory, name)).size > 0)
  const path = join(directory, random.pick(names))
  const bytes = fs.readFileSync(path)
  bytes[random.below(bytes.length)]! ^= 1 << random.below(8)
  fs.writeFileSync(path, bytes)
}

function cutOneFile(directory: string, random: SimRandom): void {
  const path = join(directory, random.pick(fs.readdirSync(directory)))
  fs.truncateSync(path, random.below(fs.statSync(path).size + 1))
}

function removeOneFile(directory: string, random: SimRandom): void {
  fs.rmSync(join(directory, random.pick(fs.readdirSync(directory))))
}

/**
 * Returns the last batch, or undefined if corruption was detected. Throws if earlier keys are lost.
 */
async function lastBatch(store: string): Promise<number | undefined> {
  let kv: Kv
  try {
    kv = await realKvStores.open(store, { isChecked: true })
  } catch (error) {
    if (error instanceof CorruptionError) return undefined
    throw error
  }
  try {
    const last = (await kv.get(Buffer.from('last')))?.readUInt32LE() ?? 0
    let count = 0
    for await (const [key] of kv.entries()) if (String(key) !== 'last') count++
    assert.equal(count, last * 100)
    return last
  } finally {
    await kv.close()
  }
}

/** Returns 1 if corruption was reported and 0 if none was encountered. Throws on a wrong value. */
async function damageFound(store: string, model: ReadonlyMap<string, Buffer>): Promise<number> {
  try {
    const kv = await realKvStores.open(store)
    try {
      for await (const [key, value] of kv.entries()) {
        assert.ok(model.get(key.toString())?.equals(value), 'a wrong value')
      }
      for (const [key, expected] of model) {
        const value = await kv.get(Buffer.from(key))
        if (value !== undefined) assert.ok(value.equals(expected), 'a wrong value')
      }
    } finally {
      await kv.close()
    }
    return 0
  } catch (error) {
    if (error instanceof CorruptionError) return 1
    throw error
  }
}
