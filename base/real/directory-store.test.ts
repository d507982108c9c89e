import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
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
    await store.delete('a/z')
    await assert.rejects(store.get('a/z'), { code: 'missing' })
  })

  it('does not take a missing root for a missing object', async () => {
    const store = new DirectoryStore(join(root, 'unmounted'))
    await assert.rejects(store.get('a/x'), { code: 'rejected' })
    await assert.rejects(store.put('a/x', Buffer.alloc(1)), { code: 'rejected' })
  })
})
