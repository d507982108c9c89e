/**
 * `npm run build`: writes the bundles and the type declarations to `dist`, if their sources have
 * changed. It does not check types. With `--product`, it leaves out the declarations.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { productSources, ROOT } from '../test/files.ts'
import { ifOutdated } from './up-to-date.ts'

const DIST = join(ROOT, 'dist')
/** The package has the declarations of these folders. */
const DECLARED = /^(base|libraries|testing)\//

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
  const file = join(DIST, 'node/revision')
  if (status === 0 && !(existsSync(file) && readFileSync(file).equals(stdout)))
    writeFileSync(file, stdout)
}
