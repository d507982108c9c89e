/** The bundling step of the build, which runs after the compiler. */
import { spawnSync } from 'node:child_process'
import { chmodSync, existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { areTypesUpToDate, isUpToDate } from './up-to-date.ts'

export async function bundle(root: string, { withTypes }: { withTypes: boolean }): Promise<void> {
  if (!isUpToDate(root)) {
    process.stderr.write('Bundling\n')
    const { writeLibraries } = await import('./libraries.ts')
    const { writeConsole, writeProgram } = await import('./program.ts')
    await writeConsole(root)
    await writeLibraries(root)
    await writeProgram(root) // must be last: its mtime marks the build as up to date
  }
  if (withTypes && !areTypesUpToDate(root)) {
    process.stderr.write('Writing type declarations\n')
    const { writeTypes } = await import('./libraries.ts')
    writeTypes(root)
  }
  if (existsSync(join(root, '.git'))) {
    const { status, stdout } = spawnSync('git', ['rev-parse', '--short=12', 'HEAD'], { cwd: root })
    if (status === 0) writeFileSync(join(root, 'dist/node/revision'), stdout)
  }
  // Container images run this file directly.
  chmodSync(join(root, 'dist/node/odradek.cjs'), 0o755)
}
