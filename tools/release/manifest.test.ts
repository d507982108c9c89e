/** Compares package.json with the built files, for faults that need no installation to find. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { filesBelow, ROOT } from '../test/files.ts'
import { bundledPackages } from './program.ts'

/** The bundled packages that parse no network input and verify no credentials, by their job. */
const WITHOUT_NETWORK_INPUT: Readonly<Record<string, string>> = {
  'the command line': 'commander picocolors',
  'writing logs':
    'pino @pinojs/redact atomic-sleep on-exit-leak-free pino-std-serializers ' +
    'quick-format-unescaped safe-stable-stringify sonic-boom thread-stream',
  'writing metrics': '@opentelemetry/api bintrees tdigest',
  'loading our own .proto files':
    '@protobufjs/aspromise @protobufjs/codegen @protobufjs/fetch @protobufjs/path lodash.camelcase',
  'data structures': '@js-sdsl/ordered-map @protobufjs/eventemitter @protobufjs/pool',
  'drawing the console': 'preact @preact/signals @preact/signals-core uplot',
}

describe('tools/release: the package', () => {
  it('depends on the bundled version of each parser, so that `npm audit` sees it', () => {
    const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
    const exempt = Object.values(WITHOUT_NETWORK_INPUT).flatMap((names) => names.split(' '))
    const undeclared = bundledPackages(ROOT).filter((bundled) => {
      const name = bundled.slice(0, bundled.lastIndexOf('@'))
      return !exempt.includes(name) && bundled !== `${name}@${dependencies[name]}`
    })
    assert.deepEqual(undeclared, [])
  })

  it("pins every package of Amazon's SDK, whose later versions drop Node.js 20", () => {
    const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'))
    for (const path of Object.keys(packages).filter((one) => one.includes('@aws-sdk/'))) {
      const name = path.slice('node_modules/'.length)
      assert.equal(packages[''].dependencies[name], packages[path].version, name)
    }
  })

  it('has declarations that compile without esModuleInterop', () => {
    const withDefaultImports = filesBelow(join(ROOT, 'dist/types'), '.d.ts')
      .filter((path) => /^import (type )?\w+(,| from)/m.test(readFileSync(path, 'utf8')))
      .map((path) => relative(ROOT, path))
    assert.deepEqual(withDefaultImports, [])
  })
})
