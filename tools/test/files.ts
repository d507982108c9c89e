/** Finds the test files of the repository. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
const NO_SOURCES = ['node_modules', 'dist', 'coverage', 'testdata']

/** Lists the source files below a folder whose names end in `suffix`, sorted. */
export function filesBelow(folder: string, suffix: string): string[] {
  return readdirSync(folder, { withFileTypes: true })
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((entry) => {
      const path = join(folder, entry.name)
      if (entry.isFile()) return entry.name.endsWith(suffix) ? [path] : []
      const isSource = !entry.name.startsWith('.') && !NO_SOURCES.includes(entry.name)
      return entry.isDirectory() && isSource ? filesBelow(path, suffix) : []
    })
}

/** `npm test` runs the quick tier, and `npm run test:all` runs both. */
export const tierOf = (path: string): 'quick' | 'slow' =>
  path.endsWith('.slow.test.ts') ? 'slow' : 'quick'
