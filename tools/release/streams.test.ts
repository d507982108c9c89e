import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { build } from 'esbuild'
import { ensureBuilt } from '../../base/testing/build.ts'
import { ES_MODULES } from './esbuild-options.ts'

ensureBuilt()

const REPOSITORY = join(import.meta.dirname, '../../')
/** The specifier that users import. */
const PACKAGE = 'odradek/streams'
const ENTRIES = [
  'libraries/client/client.ts',
  'libraries/client/keep-alive/thread.ts',
  'libraries/queue/queue.ts',
  'libraries/streams/app.ts',
  'libraries/streams/testing/driver.ts',
]
/** The code that an import compiles. The rest is loaded on first use. */
const LOADED_CHARACTERS_MAX = { [PACKAGE]: 270_000, 'odradek/client': 56_000 }
const BROKER = /^(base\/security\/|(?!(base|libraries|node_modules)\/))/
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
    assert.ok(loaded.includes('libraries/client/fetcher.ts'))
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
