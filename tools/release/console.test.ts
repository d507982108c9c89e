import assert from 'node:assert/strict'
import { mkdtempDisposableSync, readFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'
import { ensureBuilt } from '../../base/testing/build.ts'
import { CONSOLE_FILES, consoleAsset } from '../../http/server/console-assets.ts'
import { writeConsole } from './program.ts'

ensureBuilt()

const ROOT = join(import.meta.dirname, '../../')
const GZIPPED_BYTES_MAX = 120_000

describe('tools/release/console', () => {
  it('bundles the console into at most 120 KB gzipped, with the licences', async () => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-console-'))
    const folder = scratch.path
    await writeConsole(ROOT, folder)
    const files = [...CONSOLE_FILES.values()].map(([name]) => readFileSync(join(folder, name)))
    const sizeBytes = files.reduce((sum, file) => sum + gzipSync(file).length, 0)
    assert.ok(sizeBytes <= GZIPPED_BYTES_MAX, `${sizeBytes} bytes`)
    assert.match(readFileSync(join(folder, 'licences.txt'), 'utf8'), /^uplot .*: MIT$/m)
  })

  it('serves the built files with their policy, compressed and revalidated', async () => {
    for (const path of CONSOLE_FILES.keys()) {
      const plain = (await consoleAsset(path, { 'accept-encoding': 'gzip;q=0' }))!
      assert.equal(plain.status, 200, path)
      assert.match(plain.headers['content-security-policy']!, /require-trusted-types-for 'script'/)
      const gzipped = (await consoleAsset(path, { 'accept-encoding': 'br, gzip' }))!
      assert.deepEqual(gunzipSync(gzipped.pieces[0]!), plain.pieces[0])
      const again = await consoleAsset(path, { 'if-none-match': plain.headers['etag']! })
      assert.equal(again!.status, 304)
    }
    assert.equal(consoleAsset('/console/../program.cjs', {}), undefined)
  })
})
