/** Compares package.json with the built files, for faults that need no installation to find. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { join, relative, resolve } from 'node:path'
import { ensureBuilt } from '../../base/testing/build.ts'
import { filesBelow, ROOT } from '../test/files.ts'
import { bundledPackages } from './program.ts'

ensureBuilt()

/** The bundled packages that parse no network input and verify no credentials, by their job. */
const WITHOUT_NETWORK_INPUT: Readonly<Record<string, string>> = {
  'the command line': 'commander csv-parse nanotar picocolors',
  'reading local files': '@exodus/bytes dot-properties',
  'writing logs':
    'pino @pinojs/redact atomic-sleep on-exit-leak-free pino-std-serializers ' +
    'quick-format-unescaped safe-stable-stringify sonic-boom thread-stream',
  'signing requests': 'aws4',
  'writing metrics': '@opentelemetry/api bintrees tdigest',
  'loading our own .proto files':
    '@protobufjs/aspromise @protobufjs/codegen @protobufjs/fetch @protobufjs/path lodash.camelcase',
  'data structures': '@js-sdsl/ordered-map @protobufjs/eventemitter @protobufjs/pool',
  'drawing the console': 'preact @preact/signals @preact/signals-core uplot',
}

/** Amazon's credential providers talk only to the operator's own endpoints. */
const AMAZON = /^@(aws|aws-sdk|smithy)\/|^bowser$/
const PRODUCT = 'base cli http kafka libraries node proto'.split(' ')

const read = (path: string) => readFileSync(resolve(ROOT, path), 'utf8')

describe('tools/release: the package', () => {
  it('installs each bundled parser, so that `npm audit` sees it', () => {
    const { packages } = JSON.parse(read('package-lock.json'))
    const exempt = Object.values(WITHOUT_NETWORK_INPUT).flatMap((names) => names.split(' '))
    const unseen = bundledPackages(ROOT).filter((bundled) => {
      const name = bundled.slice(0, bundled.lastIndexOf('@'))
      if (exempt.includes(name) || AMAZON.test(name)) return false
      const { dev, version } = packages[`node_modules/${name}`]
      return dev || bundled !== `${name}@${packages[''].dependencies[name] ?? version}`
    })
    assert.deepEqual(unseen, [])
  })

  it('depends only on packages that the product imports', () => {
    const code = PRODUCT.flatMap((folder) => filesBelow(join(ROOT, folder), '.ts'))
      .filter((path) => !/\.(test|suite)\.ts$/.test(path))
      .map(read)
      .join('')
    const unused = Object.keys(JSON.parse(read('package.json')).dependencies).filter(
      (name) => !new RegExp(`(from |(import|resolve|[)>])\\()'${name}['/]`).test(code),
    )
    assert.deepEqual(unused, [])
  })

  it("has Amazon's providers in a chunk that needs no package, and in the SBOM's list", () => {
    assert.ok(bundledPackages(ROOT).some((one) => one.startsWith('@aws-sdk/core@')))
    assert.ok(!read('dist/node/program.cjs').includes('@aws-sdk/'))
    // Some error messages recommend a call of `require`.
    const required = [
      ...read('dist/node/aws.cjs').matchAll(/(?<!calling \[)\brequire\(\s*"([^"]+)"/g),
    ]
    assert.deepEqual(
      required.map(([, name]) => name!.replace('\\\n', '')).filter((name) => !isBuiltin(name)),
      [],
    )
  })

  it('has declarations that compile without esModuleInterop', () => {
    const withDefaultImports = filesBelow(join(ROOT, 'dist/types'), '.d.ts')
      .filter((path) => /^import (type )?\w+(,| from)/m.test(readFileSync(path, 'utf8')))
      .map((path) => relative(ROOT, path))
    assert.deepEqual(withDefaultImports, [])
  })
})
