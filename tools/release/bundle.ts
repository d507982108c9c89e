/** The bundling step of `npm run build`, which runs after the compiler. */
import { spawnSync } from 'node:child_process'
import { chmodSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isUpToDate } from './up-to-date.ts'

/** The repository root. The compiled file is in dist/tools/release. */
const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

if (!isUpToDate(ROOT)) {
  const { writeLibraries } = await import('./libraries.ts')
  const { writeConsole, writeProgram } = await import('./program.ts')
  await writeConsole(ROOT)
  await writeLibraries(ROOT)
  await writeProgram(ROOT) // must be last: its mtime marks the build as up to date
}
if (existsSync(join(ROOT, '.git'))) {
  const { status, stdout } = spawnSync('git', ['rev-parse', '--short=12', 'HEAD'], { cwd: ROOT })
  if (status === 0) writeFileSync(join(ROOT, 'dist/node/revision'), stdout)
}
// Container images run this file directly.
chmodSync(join(ROOT, 'dist/node/odradek.cjs'), 0o755)
