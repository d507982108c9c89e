import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { EventEmitter, once } from 'node:events'
import { mkdtempSync, promises, readdirSync, rmSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../testing/skip.ts'
import { skipWithout } from '../testing/skip-without.ts'
import { until } from '../testing/until.ts'
import { DirectoryStore } from './directory-store.ts'

describe('base/real/directory-store', () => {
  let root: string
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), 'odradek-store-'))
  })
  afterEach(() => rmSync(root, { recursive: true }))

  it('writes, reads ranges, lists and deletes', async () => {
    const store = new DirectoryStore(root)
    for (const key of ['a/1/x', 'a/10/y', 'a/z', 'b/x']) await store.put(key, Buffer.from('hello'))
    assert.equal(String(await store.get('a/1/x', { position: 3, sizeBytes: 9 })), 'lo')
    assert.deepEqual((await store.list('a/')).keys, ['a/z', 'a/1/x', 'a/10/y'])
    assert.deepEqual((await store.list('a/', 'a/1/')).keys, ['a/10/y'])
    assert.deepEqual([...(await store.list('b/', '', true)).sizes!], [['b/x', 5]])
    await store.delete('a/z')
    await assert.rejects(store.get('a/z'), { code: 'missing' })
  })

  it('does not replace an object with the reused buffer of a put that has failed', async () => {
    const { open } = promises
    const hang = new EventEmitter()
    promises.open = async (path, flags) => {
      promises.open = open
      syncBuiltinESMExports()
      const file = await open(path, flags)
      hang.emit('begun')
      await once(hang, 'over')
      return file
    }
    syncBuiltinESMExports()
    const store = new DirectoryStore(root)
    const bytes = Buffer.from('first')
    const put = store.put('x', bytes)
    await once(hang, 'begun')
    // This fails the operation as its timeout would.
    store.close()
    await assert.rejects(put, { code: 'unavailable' })
    await store.put('x', bytes)
    bytes.write('other')
    hang.emit('over')
    await until('only one entry is left', () => readdirSync(root).length <= 1)
    assert.equal(String(await store.get('x')), 'first')
  })

  it('stores nothing if any part of the file differs from what was written', async () => {
    const { open } = promises
    const store = new DirectoryStore(root)
    const bytes = Buffer.alloc(3_000_001, 'record')
    const flipped = [0, 1_048_576, 3_000_000].map((at) => Buffer.from(bytes).fill(0, at, at + 1))
    for (const written of [...flipped, bytes.subarray(1), bytes.subarray(0, 1_048_576)]) {
      promises.open = async (path, flags) => {
        promises.open = open
        syncBuiltinESMExports()
        const file = await open(path, flags)
        const write = file.writeFile.bind(file)
        return Object.assign(file, { writeFile: () => write(written) })
      }
      syncBuiltinESMExports()
      await assert.rejects(store.put('x', bytes), { code: 'unavailable', message: /differs/ })
      assert.deepEqual(readdirSync(root), [])
    }
    await store.put('x', bytes)
    assert.ok(bytes.equals(await store.get('x')))
  })

  it('does not wait for a named pipe in place of an object', async function () {
    if (process.platform === 'win32') skip(this, 'Windows has no named pipes in directories')
    skipWithout(this, 'mkfifo')
    execFileSync('mkfifo', [join(root, 'x')])
    await assert.rejects(new DirectoryStore(root).get('x'), { code: 'rejected' })
  })

  it('does not take a missing root for a missing object', async () => {
    const store = new DirectoryStore(join(root, 'unmounted'))
    await assert.rejects(store.get('a/x'), { code: 'rejected' })
    await assert.rejects(store.put('a/x', Buffer.alloc(1)), { code: 'rejected' })
  })
})
