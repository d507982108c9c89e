/**
 * `npm run build`: writes the bundles and the type declarations to `dist`, if their sources have
 * changed. It does not check types. With `--product`, it leaves out the declarations.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { lockFile } from '../../base/real/lock.ts'
import { productSources, ROOT } from '../test/files.ts'
import { ifOutdated } from './up-to-date.ts'

const DIST = join(ROOT, 'dist')
const LOCK_RETRY_MS = 200
/** The package has the declarations of these folders. */
const DECLARED = /^(base|libraries|testing)\//

// The compiled modules of an earlier checkout would look current.
if (existsSync(join(DIST, '.tsbuildinfo'))) rmSync(DIST, { recursive: true })
mkdirSync(DIST, { recursive: true })
// Tests that run concurrently may each ask for a build.
let lock = lockFile(join(DIST, '.lock'))
for (; lock === undefined; lock = lockFile(join(DIST, '.lock'))) await sleep(LOCK_RETRY_MS)
process.once('exit', () => lock.release())

const sources = productSources()
const tools = ['tools/release/!(*.test).ts', 'package.json', 'node_modules/.package-lock.json']
const assets = ['node/odradek.cts', 'http/console/{static,styles}/*', 'docs/operate/runbooks.md']

await ifOutdated(ROOT, 'dist/node/.built', sources, [...tools, ...assets], async () => {
  process.stderr.write('Bundling\n')
  const { writeLibraries } = await import('./libraries.ts')
  const { writeConsole, writeProgram } = await import('./program.ts')
  await writeConsole(ROOT)
  await writeLibraries(ROOT)
  await writeProgram(ROOT)
})
if (!process.argv.includes('--product')) {
  const declared = sources.filter((path) => DECLARED.test(path))
  await ifOutdated(ROOT, 'dist/.types-built', declared, tools, async () => {
    process.stderr.write('Writing type declarations\n')
    const { writeTypes } = await import('./libraries.ts')
    writeTypes(ROOT)
  })
}
if (existsSync(join(ROOT, '.git'))) {
  const { status, stdout } = spawnSync('git', ['rev-parse', '--short=12', 'HEAD'], { cwd: ROOT })
  if (status === 0) writeFileSync(join(DIST, 'node/revision'), stdout)
}
