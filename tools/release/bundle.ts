/** The second half of `npm run build`. */
import { chmodSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isUpToDate } from './up-to-date.ts'

/** Compiled, this file is in dist/tools/release. */
const ROOT = fileURLToPath(new URL('../../../', import.meta.url))

if (!isUpToDate(ROOT)) {
  const { writeProgram, writeStreams } = await import('./program.ts')
  await writeStreams(ROOT)
  await writeProgram(ROOT) // the last: by its time it is told whether all is up to date
}
// npm does this once, when it links the command: not again when `dist` is made anew.
chmodSync(join(ROOT, 'dist/node/odradek.cjs'), 0o755)
