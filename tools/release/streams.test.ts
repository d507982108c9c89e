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
/** The code that an import compiles. The rest is loaded on first use. */
const LOADED_CHARACTERS_MAX = { [PACKAGE]: 200_000, 'odradek/client': 40_000 }
const BROKER = /^dist\/(base\/security\/|(?!(base|libraries)\/))/
/** The security modules that a client needs, for authentication and the types of the ACL APIs. */
const CLIENT_SECURITY = new RegExp(
  '/security/(scram|acls|quotas|token-source|issuer-keys|client-identity|key-store|der|jaas|' +
    'mechanisms)\\b',
)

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

  for (const [name, limit] of Object.entries(LOADED_CHARACTERS_MAX))
    it(`loads little code when ${name} is imported`, () => {
      const program = `import { Session } from 'node:inspector'
      import ${JSON.stringify(name)}
      const session = new Session()
      let count = 0
      session.connect()
      session.on('Debugger.scriptParsed', ({ params }) => {
        if (params.url.startsWith('file:')) count += params.length
      })
      session.post('Debugger.enable')
      process.stdout.write(String(count))`
      const words = ['--input-type=module', '--eval', program]
      const count = Number(execFileSync(process.execPath, words, { cwd: REPOSITORY }))
      assert.ok(count > program.length && count < limit, `${count} characters`)
    })
})
