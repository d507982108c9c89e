/** Tests that each storage fault rule has its effect, and that nothing fails without a rule. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { StorageError } from '../../base/errors.ts'
import { RealDisk } from '../../base/real/disk.ts'
import { FaultyDisk, parseRules } from './faulty-disk.ts'

const urlOf = (path: string) => new URL(path, import.meta.url).href
const BYTES = Buffer.from('0123456789')

describe('chaos-tests/cluster/faulty-disk', () => {
  let directory: string
  let rules: string
  beforeEach(() => {
    directory = fs.mkdtempSync(join(tmpdir(), 'odradek-'))
    rules = join(directory, 'rules')
  })
  afterEach(() => fs.rmSync(directory, { recursive: true }))

  const diskWith = (text: string): FaultyDisk => {
    fs.writeFileSync(rules, text)
    return new FaultyDisk(new RealDisk(), rules)
  }
  const isFault = (code: string) => (error: unknown) =>
    error instanceof StorageError && error.code === code

  it('behaves like the underlying disk when there are no rules', async () => {
    const disk = new FaultyDisk(new RealDisk(), rules)
    const file = disk.open(join(directory, 'f'), 'new')
    file.write(BYTES, 0, 10, 0)
    await file.sync()
    const target = Buffer.alloc(10)
    assert.equal(file.read(target, 0, 10, 0), 10)
    assert.deepEqual(target, BYTES)
    file.close()
    await disk.replaceFile(join(directory, 'g'), BYTES)
    assert.deepEqual(disk.readFile(join(directory, 'g')), BYTES)
  })

  it('fails only the writes, reads, syncs and directory operations that match a rule', async () => {
    const disk = diskWith('write ENOSPC path=full\nsync EIO path=bad\nread EIO path=bad\n')
    const full = disk.open(join(directory, 'full'), 'new')
    assert.throws(() => full.write(BYTES, 0, 10, 0), isFault('ENOSPC'))
    assert.equal(full.size(), 0)
    const bad = disk.open(join(directory, 'bad'), 'new')
    bad.write(BYTES, 0, 10, 0)
    await assert.rejects(bad.sync(), isFault('EIO'))
    assert.throws(() => bad.read(Buffer.alloc(1), 0, 1, 0), isFault('EIO'))
    full.close()
    bad.close()
    assert.throws(() => diskWith('name EIO').makeDirectory(join(directory, 'd')), isFault('EIO'))
  })

  it('lets the first N calls succeed with after=N', () => {
    const file = diskWith('write EIO after=2').open(join(directory, 'f'), 'new')
    file.write(BYTES, 0, 1, 0)
    file.write(BYTES, 0, 1, 1)
    assert.throws(() => file.write(BYTES, 0, 1, 2), isFault('EIO'))
    file.close()
  })

  it('tears a write and kills the process', () => {
    fs.writeFileSync(rules, 'write tear after=1')
    const path = join(directory, 'f')
    const program = `
      const { RealDisk } = await import('${urlOf('../../base/real/disk.ts')}')
      const file = new RealDisk().open(${JSON.stringify(path)}, 'new')
      file.write(Buffer.from('ab'), 0, 2, 0)
      file.write(Buffer.from('cdef'), 0, 4, 2)
      file.write(Buffer.from('gh'), 0, 2, 6)`
    const child = spawnSync(
      process.execPath,
      ['--import', urlOf('./storage-faults.ts'), '--input-type=module', '-e', program],
      { env: { ...process.env, STORAGE_FAULTS: rules } },
    )
    // On Windows, a killed process has an exit code instead of a signal.
    assert.equal(child.signal, process.platform === 'win32' ? null : 'SIGKILL')
    assert.equal(child.stderr.toString(), '')
    assert.equal(fs.readFileSync(path, 'utf8'), 'abcd')
  })

  it('rejects an invalid rule', () => {
    assert.throws(() => parseRules('write sometimes'), /write sometimes/)
    assert.throws(() => parseRules('write EIO chance=often'), /chance=often/)
  })
})
