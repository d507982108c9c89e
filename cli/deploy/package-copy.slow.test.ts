import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ensureBuilt } from '../../base/testing/build.ts'
import { copyPackage, PACKAGE_ROOT } from './package-copy.ts'

ensureBuilt()

const bundlesIn = (root: string) =>
  readdirSync(join(root, 'dist/node')).filter((name) => name.endsWith('.cjs'))

describe('cli/deploy/package-copy', () => {
  it('copies the bundles that a node loads only on demand', () => {
    const target = mkdtempSync(join(tmpdir(), 'odradek-copy-'))
    try {
      copyPackage(target)
      assert.deepEqual(bundlesIn(target), bundlesIn(PACKAGE_ROOT))
    } finally {
      rmSync(target, { recursive: true })
    }
  })
})
