/** Tests the reuse and validation of local state, and the handling of disk failures. */

import assert from 'node:assert/strict'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Disk } from '../../../base/disk.ts'
import type { KvStores } from '../../../base/kv.ts'
import { RealDisk } from '../../../base/real/disk.ts'
import { realKvStores } from '../../../base/real/kv.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimKvStores } from '../../../base/sim/kv.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { skip } from '../../../base/testing/skip.ts'
import { VirtualClock } from '../testing/virtual-clock.ts'
import type { Changelog, Changes } from './changelog.ts'
import type { CommittedStore, StoredValue } from './committed-store.ts'
import { UNCOMMITTED } from './committed-store.ts'
import { MemoryStore } from './memory-store.ts'
import { StateDirectories } from './state-directories.ts'
import { StoreOpener } from './store-opener.ts'

const SOURCE = { name: 'sums', changelog: 'shop-sums-changelog' }
const HOUR_MS = 3_600_000

class FakeChangelog implements Changelog {
  readonly name = SOURCE.changelog
  id = 'one'
  first = 0
  /** The changelog records, indexed by offset. */
  readonly records: (readonly [key: string, kept: StoredValue | null])[] = []
  /** The start offset of each read. */
  readonly reads: number[] = []

  add(key: string, value: string | null): void {
    this.records.push([key, value === null ? null : { value, timestampMs: 0 }])
  }

  async start(): Promise<number> {
    return this.first
  }

  async end(): Promise<number> {
    return this.records.length
  }

  readonly stableEnd = () => this.end()

  async copyAgeMsMax(): Promise<number> {
    return 23 * HOUR_MS
  }

  async *read(from: number, to: number): AsyncGenerator<Changes> {
    this.reads.push(from)
    for (let at = from; at < to; at++) {
      yield { changes: [this.records[at]!], offset: at + 1 }
    }
  }
}

/** An application instance. Several may share one machine. */
class Process {
  readonly lines: string[] = []
  lost = 0
  readonly stores: StoreOpener

  constructor(
    log: Changelog,
    machine: { disk: Disk; kv: KvStores; root: string; clock: VirtualClock },
  ) {
    const { disk, kv, root, clock } = machine
    const random = new SimRandom(`${root} ${processes++}`)
    this.stores = new StoreOpener({
      clock,
      kv,
      places: new StateDirectories({ disk, clock, random, root, app: 'shop' }),
      changelog: async () => log,
      log: (line, { event }) => this.lines.push(`${event} ${line}`),
      onLost: () => {
        this.lost++
      },
    })
  }

  open(): Promise<CommittedStore> {
    return this.stores.open(SOURCE, 0)
  }
}
let processes = 0

async function contentOf(store: CommittedStore): Promise<Record<string, string>> {
  const content: Record<string, string> = {}
  for await (const [key, { value }] of store.entries()) content[key] = value
  return content
}

describe('libraries/streams/state/store-opener', () => {
  let root: string
  let log: FakeChangelog
  let clock: VirtualClock
  beforeEach(() => {
    root = fs.mkdtempSync(join(tmpdir(), 'odradek-'))
    log = new FakeChangelog()
    clock = new VirtualClock(0)
    for (let i = 0; i < 100; i++) log.add(`k${i}`, `${i}`)
    log.add('k7', null)
  })
  afterEach(() => fs.rmSync(root, { recursive: true, force: true }))

  const real = () => new Process(log, { disk: new RealDisk(), kv: realKvStores, root, clock })
  const expected = () => {
    const model = new Map<string, string>()
    for (const [key, kept] of log.records.slice(log.first)) {
      if (kept === null) model.delete(key)
      else model.set(key, kept.value)
    }
    return Object.fromEntries(model)
  }
  const levelFiles = () => {
    const names = fs.readdirSync(root, { recursive: true, encoding: 'utf8' })
    return names.filter((name) => /\.(log|ldb)$/.test(name)).map((name) => join(root, name))
  }

  it('discards an old copy whose topic continues past the committed offset', async () => {
    const committed = log.records.length
    const contentAfter = async (hours: number) => {
      clock = new VirtualClock(hours * HOUR_MS)
      const { stores } = real()
      const content = await contentOf(await stores.open(SOURCE, 0, committed))
      await stores.close()
      return content
    }
    assert.equal((await contentAfter(0))['k1'], '1')
    // Compaction has removed the row and its tombstone.
    log.records[1] = ['k0', { value: '0', timestampMs: 0 }]
    log.add('k0', 'later')
    assert.equal((await contentAfter(24))['k1'], undefined)
  })

  it('reads only the changelog records that are missing on disk', async () => {
    const first = real()
    const store = await first.open()
    assert.deepEqual(await contentOf(store), expected())
    log.add('k8', 'changed')
    store.write(new Map([log.records[101]!]), 102)
    await first.stores.close()
    log.add('k9', null)
    const second = real()
    assert.deepEqual(await contentOf(await second.open()), expected())
    await second.stores.close()
    assert.deepEqual(log.reads, [0, 102])
    assert.deepEqual([...first.lines, ...second.lines], [])
  })

  it('discards local state that contradicts its changelog, and logs why', async () => {
    const cases: [RegExp, () => void][] = [
      [
        /earlier changelog topic.* from shop-sums-changelog/,
        () => {
          log.id = 'another'
        },
      ],
      [
        /is older than the start of its changelog/,
        () => {
          for (let i = 0; i < 100; i++) log.add(`later${i}`, '')
          log.first = log.records.length - 20
        },
      ],
      [
        /delete.retention.ms/,
        () => {
          clock.step(24 * HOUR_MS)
          log.add('gone', null)
        },
      ],
    ]
    for (const [message, happen] of cases) {
      const before = real()
      await before.open()
      await before.stores.close()
      happen()
      const after = real()
      assert.deepEqual(await contentOf(await after.open()), expected())
      await after.stores.close()
      assert.equal(after.lines.length, 1)
      assert.match(after.lines[0]!, message)
      assert.equal(log.reads.at(-1), log.first)
    }
  })

  it('stops if the changelog has lost records that the local state has', async () => {
    const before = real()
    await before.open()
    await before.stores.close()
    log.records.splice(50)
    const after = real()
    await assert.rejects(after.open(), /shop-sums-changelog has lost records/)
    await after.stores.close()
  })

  it('does not use local state with changes that were never committed', async () => {
    const before = real()
    const rows = new Map([['refilled', { value: '1', timestampMs: 0 }]])
    ;(await before.open()).write(rows, UNCOMMITTED)
    await before.stores.close()
    const after = real()
    assert.deepEqual(await contentOf(await after.open()), expected())
    await after.stores.close()
    assert.deepEqual(after.lines, [])
  })

  it('treats state as stale only if its process was down for a day', async () => {
    const first = real()
    await first.open()
    while (clock.monotonicMs() < 50 * HOUR_MS) {
      clock.step(clock.monotonicMs() + HOUR_MS)
      await new Promise((resolve) => setImmediate(resolve))
    }
    await first.stores.close()
    log.add('gone', null)
    const second = real()
    await second.open()
    await second.stores.close()
    assert.deepEqual(second.lines, [])
    assert.equal(log.reads.at(-1), 101)
  })

  it('restores everything when files were modified, truncated or deleted', async () => {
    const harm = [
      (path: string) => {
        const bytes = fs.readFileSync(path)
        bytes[bytes.length >> 1]! ^= 4
        fs.writeFileSync(path, bytes)
      },
      (path: string) => fs.truncateSync(path, fs.statSync(path).size >> 1),
      (path: string) => fs.rmSync(path),
    ]
    for (const hurt of harm) {
      // Opening the store a second time makes LevelDB convert its log into a table file.
      for (let i = 0; i < 2; i++) {
        const before = real()
        await before.open()
        await before.stores.close()
      }
      const [table] = levelFiles().filter((path) => path.endsWith('.ldb'))
      hurt(table!)
      const after = real()
      assert.deepEqual(await contentOf(await after.open()), expected())
      await after.stores.close()
      assert.match(after.lines.join(), /^streams\.state_discarded .*sums is corrupt/)
    }
  })

  it('lets processes of one machine share a directory', async () => {
    const [one, other] = [real(), real()]
    const store = await one.open()
    const second = other.open()
    while (clock.step(clock.monotonicMs() + 100) || clock.monotonicMs() < 2000) {
      await new Promise((resolve) => setImmediate(resolve))
    }
    log.add('k1', 'of one')
    store.write(new Map([log.records.at(-1)!]), 102)
    assert.equal((await second).get('k1')?.value, '1')
    await one.stores.close()
    await other.stores.close()
    assert.deepEqual([...one.lines, ...other.lines], [])
    const third = real()
    await third.open()
    await third.stores.close()
    assert.equal(log.reads.at(-1), 102, 'it reuses the state of the first')
  })

  it('continues when its directory is deleted while it runs', async function () {
    if (process.platform === 'win32') skip(this, 'Windows does not delete the files of a store')
    const running = real()
    const store = await running.open()
    fs.rmSync(root, { recursive: true })
    const value = 'x'.repeat(100_000)
    for (let i = 0; running.lost === 0; i++) {
      assert.ok(i < 20_000, 'the deletion must be detected eventually')
      log.add(`k${i % 100}`, value)
      store.write(new Map([log.records.at(-1)!]), log.records.length)
      await store.whenWritable()
      await new Promise((resolve) => setImmediate(resolve))
    }
    await store.close()
    assert.match(running.lines.join(), /^streams\.state_lost .*sums.*deleted/)
    const again = await running.open()
    assert.deepEqual(await contentOf(again), expected())
    assert.ok(levelFiles().length > 0)
    await running.stores.close()
  })

  it('falls back to memory when the disk rejects writes, and logs a remedy', async () => {
    const file = join(root, 'file')
    fs.writeFileSync(file, '')
    const misled = new Process(log, { disk: new RealDisk(), kv: realKvStores, root: file, clock })
    assert.ok((await misled.open()) instanceof MemoryStore)
    assert.match(misled.lines.join(), /^streams\.state_in_memory .*file is not a directory/)
    for (const [code, message] of [
      ['EROFS', /is not writable.* another directory \(\{ state: 'DIR.*memory/],
      ['ENOSPC', /\/state is full.*memory until the next start/],
    ] as const) {
      const disk = new SimDisk({ random: new SimRandom(code) })
      disk.fault = () => code
      const kv = new SimKvStores(new SimRandom(code))
      const unlucky = new Process(log, { disk, kv, root: '/state', clock })
      const store = await unlucky.open()
      assert.deepEqual(await contentOf(store), expected())
      assert.ok(store instanceof MemoryStore)
      assert.equal(unlucky.lines.length, 1)
      assert.match(unlucky.lines[0]!, message)
    }
  })

  it('falls back to memory when the disk fails a second time', async () => {
    const disk = new SimDisk({ random: new SimRandom('full') })
    const kv = new SimKvStores(new SimRandom('full'))
    const unlucky = new Process(log, { disk, kv, root: '/state', clock })
    const store = await unlucky.open()
    kv.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined)
    log.add('k1', 'new')
    store.write(new Map([log.records.at(-1)!]), 102)
    while (unlucky.lost === 0) await new Promise((resolve) => setImmediate(resolve))
    assert.equal(store.get('k1')?.value, 'new')
    await store.close()
    const again = await unlucky.open()
    assert.ok(again instanceof MemoryStore)
    assert.deepEqual(await contentOf(again), expected())
    assert.equal(unlucky.lost, 1)
    assert.match(unlucky.lines[0]!, /^streams\.state_lost .*\/state is full.*Restoring/)
    assert.match(unlucky.lines[1]!, /^streams\.state_lost .*\/state is full.*in memory/)
  })

  it('keeps state in memory if the level package is unavailable', async () => {
    const kv = new SimKvStores(new SimRandom('none'))
    kv.lack = 'level has no program for this machine'
    const disk = new SimDisk({ random: new SimRandom('none') })
    const poor = new Process(log, { disk, kv, root: '/state', clock })
    assert.deepEqual(await contentOf(await poor.open()), expected())
    assert.match(poor.lines.join(), /^streams\.state_in_memory level has no program/)
  })
})
