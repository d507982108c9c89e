/** Finds the test files of the repository. */
import { readdirSync, readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('../../', import.meta.url))
/** The oldest Node.js that package.json allows, as `MAJOR.MINOR`. */
export const OLDEST_NODE: string = JSON.parse(
  readFileSync(join(ROOT, 'package.json'), 'utf8'),
).engines.node.slice('>='.length)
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

const PRODUCT = 'base cli http kafka libraries node proto raft replication storage testing'
/** `odradek/streams/testing` is a part of the package. */
const FOR_TESTS = /\.(test|suite)\.ts$|(?<!^libraries\/streams)\/testing\//

/** Lists the TypeScript of the product, relative to `ROOT` and with forward slashes. */
export function productSources(): string[] {
  return PRODUCT.split(' ')
    .flatMap((folder) => ['.ts', '.tsx'].flatMap((end) => filesBelow(join(ROOT, folder), end)))
    .map((path) => relative(ROOT, path).replaceAll('\\', '/'))
    .filter((path) => !FOR_TESTS.test(path))
}

/** `npm test` runs the quick tier, and `npm test -- --tier all` runs both. */
export const tierOf = (path: string): 'quick' | 'slow' =>
  path.endsWith('.slow.test.ts') ? 'slow' : 'quick'
