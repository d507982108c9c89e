/** Finds the test files of the repository. */
import { type Dirent, globSync, readFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'

export const ROOT = join(import.meta.dirname, '../../')
/** The oldest Node.js that package.json allows, as `MAJOR.MINOR`. */
export const OLDEST_NODE: string = JSON.parse(
  readFileSync(join(ROOT, 'package.json'), 'utf8'),
).engines.node.slice('>='.length)
const NO_SOURCES = ['node_modules', 'dist', 'coverage', 'testdata']

/** Lists the source files below a folder whose names end in `suffix`, sorted. */
export function filesBelow(folder: string, suffix: string): string[] {
  const exclude = ({ name }: Dirent) => NO_SOURCES.includes(name)
  return globSync(`**/*${suffix}`, { cwd: folder, exclude, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => resolve(folder, parentPath, name))
    .sort()
}

const PRODUCT = 'base cli http kafka libraries node proto raft replication storage testing'
/** `odradek/streams/testing` is a part of the package. */
const FOR_TESTS = /\.(test|suite)\.ts$|(?<!^libraries\/streams)\/testing\//

/** Lists the TypeScript of the product, relative to `ROOT` and with forward slashes. */
export function productSources(): string[] {
  return PRODUCT.split(' ')
    .flatMap((folder) => filesBelow(join(ROOT, folder), '.{ts,tsx}'))
    .map((path) => relative(ROOT, path).replaceAll('\\', '/'))
    .filter((path) => !FOR_TESTS.test(path))
}

/** `npm test` runs the quick tier, and `npm test -- --tier all` runs both. */
export const tierOf = (path: string): 'quick' | 'slow' =>
  path.endsWith('.slow.test.ts') ? 'slow' : 'quick'
