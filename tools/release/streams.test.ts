import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import { ES_MODULES } from './esbuild-options.ts'

const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url))
/** The specifier that users import. */
const PACKAGE = 'odradek/streams'
const ENTRIES = [
  'dist/libraries/client/client.js',
  'dist/libraries/client/keep-alive/thread.js',
  'dist/libraries/queue/queue.js',
  'dist/libraries/streams/app.js',
  'dist/libraries/streams/testing/driver.js',
]
/** The limit on CPU time. The fastest of several runs counts, since the machine may be busy. */
const LOAD_MS_MAX = { [PACKAGE]: 100, 'odradek/client': 30 }
const RUNS = 5
const BROKER = /^dist\/(base\/security\/|(?!(base|libraries)\/))/
/** The security modules that a client needs, for authentication and the types of the ACL APIs. */
const CLIENT_SECURITY =
  /\/security\/(scram|acls|quotas|token-source|issuer-keys|client-identity|key-store|der)\b/

describe('tools/release: the libraries', () => {
  it('loads no broker code', async () => {
    const { metafile } = await build({
      ...ES_MODULES,
      entryPoints: ENTRIES,
      absWorkingDir: REPOSITORY,
      outdir: 'dist',
      write: false,
      metafile: true,
    })
    const loaded = Object.keys(metafile.inputs)
    assert.ok(loaded.includes('dist/libraries/client/fetcher.js'))
    assert.deepEqual(
      loaded.filter((path) => BROKER.test(path) && !CLIENT_SECURITY.test(path)),
      [],
    )
  })

  it('is the same module whether Node imports or requires it', async () => {
    for (const name of [PACKAGE, `${PACKAGE}/testing`, 'odradek/queue', 'odradek/client']) {
      assert.deepEqual({ ...createRequire(import.meta.url)(name) }, { ...(await import(name)) })
    }
  })

  it('shares its codecs with the other libraries', async () => {
    const names = [PACKAGE, 'odradek/queue', 'odradek/client']
    const codecs = await Promise.all(names.map(async (name) => (await import(name)).string))
    assert.equal(new Set(codecs).size, 1)
  })

  for (const [name, limitMs] of Object.entries(LOAD_MS_MAX))
    it(`loads ${name} quickly`, () => {
      const program = `const before = process.cpuUsage()
      await import(${JSON.stringify(name)})
      const { user, system } = process.cpuUsage(before)
      console.log((user + system) / 1000)`
      const words = ['--input-type=module', '--eval', program]
      const costs = Array.from({ length: RUNS }, () => {
        return Number(execFileSync(process.execPath, words, { cwd: REPOSITORY, encoding: 'utf8' }))
      })
      assert.ok(Math.min(...costs) < limitMs, `${costs} ms`)
    })
})
