/** The contract that every CommittedStore implementation must meet. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { KvStores } from '../../../base/kv.ts'
import { realKvStores } from '../../../base/real/kv.ts'
import { SimKvStores } from '../../../base/sim/kv.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { VirtualClock } from '../testing/virtual-clock.ts'
import type { CommittedStore, KeyRange, StoredValue } from './committed-store.ts'
import { DiskStore, readPosition } from './disk-store.ts'
import { MemoryStore } from './memory-store.ts'

const CHANGELOG = 'a-topic'
/** Small enough that keys are evicted constantly. */
const MEMORY_BYTES = 2000

const kept = (value: string, timestampMs = 0): StoredValue => ({ value, timestampMs })

async function all(store: CommittedStore, range?: KeyRange): Promise<[string, StoredValue][]> {
  const found: [string, StoredValue][] = []
  for await (const [key, value] of store.entries(range)) found.push([key, value])
  return found
}

async function openDisk(stores: KvStores, directory: string): Promise<DiskStore> {
  const kv = await stores.open(directory)
  const position = (await readPosition(kv)) ?? { changelog: CHANGELOG, offset: 0 }
  const deps = {
    kv,
    clock: new VirtualClock(0),
    memoryBytes: () => MEMORY_BYTES,
    onLost: (error: unknown) => assert.fail(String(error)),
    onClosed: () => {},
  }
  return new DiskStore(deps, position)
}

class Model {
  readonly #random: SimRandom
  readonly #kept = new Map<string, StoredValue>()
  offset = 0

  constructor(seed: string) {
    this.#random = new SimRandom(`${SEED} ${seed}`)
  }

  key(): string {
    return this.#random.bytes(1 + this.#random.below(2)).toString('latin1')
  }

  /** Applies one random write or range deletion to both the model and the store. */
  change(store: CommittedStore): void {
    if (this.#random.chance(0.05)) {
      const key = this.key()
      store.dropBefore(key)
      for (const one of [...this.#kept.keys()]) if (one < key) this.#kept.delete(one)
      return
    }
    const changes = new Map<string, StoredValue | null>()
    for (let count = this.#random.below(20); count >= 0; count--) {
      const key = this.key()
      const value = this.#random.chance(0.3) ? null : kept(`${key}\xff${this.offset++}`, count)
      changes.set(key, value)
      if (value === null) this.#kept.delete(key)
      else this.#kept.set(key, value)
    }
    store.write(changes, ++this.offset)
  }

  /** The entries in key order. */
  entries({ from = '', to }: KeyRange = {}): [string, StoredValue][] {
    const isWithin = ([key]: [string, StoredValue]) => key >= from && (to === undefined || key < to)
    return [...this.#kept].filter(isWithin).sort(([a], [b]) => (a < b ? -1 : 1))
  }

  async compare(store: CommittedStore): Promise<void> {
    const model = new Map(this.#kept)
    for (let i = 0; i < 20; i++) {
      const key = this.key()
      assert.deepEqual(store.get(key), model.get(key))
    }
    const [from, to] = [this.key(), this.key()].sort() as [string, string]
    const range = this.#random.pick([{}, { from }, { to }, { from, to }])
    // Changes made during the iteration are not visible to it.
    const entries = store.entries(range)[Symbol.asyncIterator]()
    const expected = this.entries(range)
    const expectedLast = this.entries().at(-1)
    const [first, last] = [entries.next(), store.last()]
    this.change(store)
    const found: [string, StoredValue][] = []
    for (let next = await first; next.done !== true; next = await entries.next()) {
      found.push(next.value as [string, StoredValue])
    }
    assert.deepEqual(found, expected)
    assert.deepEqual(await last, expectedLast)
  }
}

function committedStoreSuite(name: string, open: () => Promise<CommittedStore>): void {
  describe(`libraries/streams/state ${name}`, () => {
    it('returns writes immediately, in byte order', async () => {
      const store = await open()
      const changes = [
        ['b', kept('2', 7)],
        ['\xff', kept('')],
        ['a', kept('1')],
        ['c', kept('3')],
      ] as const
      store.write(new Map(changes), 4)
      assert.deepEqual(store.get('b'), kept('2', 7))
      assert.equal(store.get('d'), undefined)
      store.write(new Map([['a', null]]), 5)
      assert.equal(store.get('a'), undefined)
      const keys = async (range?: KeyRange) => (await all(store, range)).map(([key]) => key)
      assert.deepEqual(await keys(), ['b', 'c', '\xff'])
      assert.deepEqual(await keys({ from: 'b', to: 'c' }), ['b'])
      store.dropBefore('c')
      assert.equal(store.get('b'), undefined)
      assert.deepEqual(await keys(), ['c', '\xff'])
      await store.whenWritable()
      await store.close()
    })

    it('matches a Map under random operations', async () => {
      const store = await open()
      const model = new Model(name)
      for (let round = 0; round < 100; round++) {
        model.change(store)
        await model.compare(store)
      }
      await store.close()
    })
  })
}

committedStoreSuite('in memory', async () => new MemoryStore())
committedStoreSuite('on a simulated disk', () => {
  return openDisk(new SimKvStores(new SimRandom('disk')), '/state')
})

describe('libraries/streams/state', () => {
  let directory: string
  before(() => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-'))
  })
  after(() => rmSync(directory, { recursive: true }))

  let stores = 0
  committedStoreSuite('in level', () => openDisk(realKvStores, join(directory, `${stores++}`)))

  it('flushes committed changes when it closes', async () => {
    const model = new Model('closed')
    for (let round = 0; round < 10; round++) {
      const store = await openDisk(realKvStores, join(directory, 'closed'))
      assert.deepEqual(await all(store), model.entries())
      for (let i = 0; i < 30; i++) model.change(store)
      await store.close()
    }
  })

  it('flushes frequently changing keys once a second, and when it closes', async () => {
    const sim = new SimKvStores(new SimRandom('rest'))
    const [kv, clock] = [await sim.open('/rest'), new VirtualClock(0)]
    const onLost = (error: unknown) => assert.fail(String(error))
    const deps = { kv, clock, memoryBytes: () => 1e7, onLost, onClosed: () => {} }
    const store = new DiskStore(deps, { changelog: CHANGELOG, offset: 0 })
    const changes = new Map(Array.from({ length: 500 }, (_, key) => [`${key}`, kept('')]))
    const onDisk: unknown[] = []
    for (let commit = 1; commit <= 5; commit++) {
      store.write(changes, commit)
      while (clock.step(commit * 300));
      await new Promise((resolve) => setImmediate(resolve))
      onDisk.push((await readPosition(kv))?.offset)
    }
    assert.deepEqual(onDisk, [1, 1, 1, 4, 4])
    await store.close()
    assert.equal((await readPosition(await sim.open('/rest')))?.offset, 5)
  })

  it('has exactly the changes before its checkpoint on disk, whenever it is killed', async () => {
    const random = new SimRandom(SEED)
    const sim = new SimKvStores(random)
    for (let round = 0; round < 50; round++) {
      const store = await openDisk(sim, `/${round}`)
      for (let i = 0; i < 20; i++) {
        // Each change writes one key, so the keys on disk must match the checkpoint.
        store.write(new Map([[`${String(i).padStart(2, '0')}`, kept('')]]), i + 1)
        if (random.chance(0.5)) await new Promise((resolve) => setImmediate(resolve))
      }
      sim.killProcess()
      const kv = await sim.open(`/${round}`)
      const { offset } = (await readPosition(kv)) ?? { offset: 0 }
      let count = 0
      for await (const _ of kv.entries({ from: Buffer.from('\x01') })) count++
      assert.equal(count, offset)
    }
  })
})
