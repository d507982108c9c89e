import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { skip } from '../testing/skip.ts'
import { until } from '../testing/until.ts'
import { DirectoryStore } from './directory-store.ts'
import { RealDisk } from './disk.ts'
import { makePrivate } from './private-directory.ts'

describe('base/real/private-directory', () => {
  let root: string
  const modeOf = (path = '') => statSync(join(root, path)).mode & 0o7777

  beforeEach(function () {
    root = mkdtempSync(join(tmpdir(), 'odradek-private-'))
    if (process.platform === 'win32') skip(this, 'Windows has no file modes')
    chmodSync(root, 0o755)
  })
  afterEach(() => rmSync(root, { recursive: true }))

  it('closes a directory, except to a group that shares it, and leaves a sticky one', async () => {
    for (const [before, after] of [
      [0o755, 0o700],
      [0o2775, 0o2770],
      [0o1777, 0o1777],
    ]) {
      chmodSync(root, before!)
      await makePrivate(root)
      assert.equal(modeOf(), after)
    }
  })

  it('closes an existing directory that is locked, and the files that are created', async () => {
    const disk = new RealDisk()
    const lock = disk.lock(join(root, '.lock'))!
    disk.makeDirectory(join(root, 'orders-0'))
    disk.open(join(root, 'orders-0/0.log'), 'new').close()
    await until('it is closed', () => modeOf() === 0o700)
    lock.release()
    assert.deepEqual([modeOf('orders-0') & 7, modeOf('orders-0/0.log') & 7], [0, 0])
  })

  it('creates a directory for a group only in a parent that the group shares', () => {
    const umask = process.umask(0o002)
    try {
      for (const [parent, mode] of [
        [0o755, 0o700],
        [0o775, 0o700],
        [0o1777, 0o700],
        [0o770, 0o770],
        [0o2775, 0o770],
      ]) {
        chmodSync(root, parent!)
        new RealDisk().makeDirectory(join(root, `${parent}/data`))
        assert.equal(modeOf(`${parent}/data`) & 0o777, mode, parent!.toString(8))
      }
    } finally {
      process.umask(umask)
    }
  })

  it('closes an object store and its objects', async () => {
    await new DirectoryStore(root).put('a/b', Buffer.from('records'))
    const paths = ['', ...readdirSync(root, { recursive: true, encoding: 'utf8' })]
    assert.deepEqual([modeOf(), ...paths.map((path) => modeOf(path) & 7)], [0o700, 0, 0, 0])
  })
})
