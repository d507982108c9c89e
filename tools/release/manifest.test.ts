/** Compares package.json with the built files, for faults that need no installation to find. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { filesBelow, ROOT } from '../test/files.ts'
import { bundledPackages } from './program.ts'

describe('tools/release: the package', () => {
  it("installs no package again that only the program's bundle uses", () => {
    const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
    // esbuild may continue a string on the next line.
    const libraries = readFileSync(join(ROOT, 'dist/libraries/libraries.cjs'), 'utf8').replaceAll(
      '\\\n',
      '',
    )
    const unused = bundledPackages(ROOT)
      .map((one) => one.slice(0, one.lastIndexOf('@')))
      .filter((name) => name in dependencies && !libraries.includes(`("${name}")`))
    assert.deepEqual(unused, [])
  })

  it('has declarations that compile without esModuleInterop', () => {
    const withDefaultImports = filesBelow(join(ROOT, 'dist/types'), '.d.ts')
      .filter((path) => /^import (type )?\w+(,| from)/m.test(readFileSync(path, 'utf8')))
      .map((path) => relative(ROOT, path))
    assert.deepEqual(withDefaultImports, [])
  })
})
