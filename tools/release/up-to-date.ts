/**
 * Checks whether the bundle was built from the current sources by this Node version. It imports
 * only built-in modules, so that `npm start` in a built tree starts immediately.
 */
import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readdirSync,
  readSync,
  statSync,
} from 'node:fs'
import { join } from 'node:path'

/** The length of the digest at the end of the bundle. */
const SUM_LENGTH = 64
/** Each run of the compiler that may affect the bundles writes a file here. */
const BUILDS = 'dist/.tsbuildinfo'
const SOURCE = /(?<!\.test|\.suite)\.ts$/
/** Folders whose files are bundled without passing through the compiler. */
const UNCOMPILED = ['http/console/static', 'http/console/styles']

/** Returns true if nothing was compiled or installed since the bundle was written. */
export function isUpToDate(root: string): boolean {
  const dist = join(root, 'dist')
  const program = join(dist, 'node/program.cjs')
  const compiled = join(dist, 'node/program.v8')
  const licences = join(dist, 'node/program.licences.txt')
  if (![program, compiled, licences].every((path) => existsSync(path))) return false
  const sources = [
    ...filesIn(join(root, BUILDS)),
    join(root, 'node_modules/.package-lock.json'),
    join(root, 'docs/operate/runbooks.md'),
    ...UNCOMPILED.flatMap((folder) => filesIn(join(root, folder))),
  ]
  const writtenMs = writtenAtMs(program)
  if (sources.some((path) => writtenAtMs(path) > writtenMs)) return false
  const runtime = `${process.version} ${process.platform} ${process.arch}`
  const mark = `${endOf(program, SUM_LENGTH)} ${runtime}`
  return endOf(compiled, mark.length) === mark
}

/** Returns true if no source has changed in the folders from which the package has declarations. */
export function areTypesUpToDate(root: string): boolean {
  const types = join(root, 'dist/types')
  const writtenMs = writtenAtMs(join(types, 'package.json'))
  if (writtenMs <= writtenAtMs(join(root, 'dist/tools/release/libraries.js'))) return false
  return readdirSync(types, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .every(({ name }) =>
      readdirSync(join(root, name), { recursive: true, encoding: 'utf8' })
        .filter((path) => SOURCE.test(path))
        .every((path) => changedAtMs(join(root, name, path)) < writtenMs),
    )
}

function filesIn(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : []
}

function writtenAtMs(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
}

/** A renamed or restored file keeps its mtime, but gets a new ctime. */
function changedAtMs(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.ctimeMs ?? 0
}

function endOf(path: string, length: number): string {
  const file = openSync(path, 'r')
  try {
    const bytes = Buffer.alloc(length)
    const read = readSync(file, bytes, 0, length, Math.max(0, fstatSync(file).size - length))
    return bytes.toString('latin1', 0, read)
  } finally {
    closeSync(file)
  }
}
