import assert from 'node:assert/strict'
import { mkdtempDisposableSync, readdirSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ensureBuilt } from '../../base/testing/build.ts'
import { copyPackage, PACKAGE_ROOT } from './package-copy.ts'

ensureBuilt()

const bundlesIn = (root: string) =>
  readdirSync(join(root, 'dist/node')).filter((name) => name.endsWith('.cjs'))

describe('cli/deploy/package-copy', () => {
  it('copies the bundles that a node loads only on demand', () => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-copy-'))
    const target = scratch.path
    copyPackage(target)
    assert.deepEqual(bundlesIn(target), bundlesIn(PACKAGE_ROOT))
  })
})
