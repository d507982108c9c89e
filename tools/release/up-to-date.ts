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
  readFileSync,
  readSync,
  statSync,
} from 'node:fs'
import { basename, join, sep } from 'node:path'

/** The length of the digest at the end of the bundle. */
const SUM_LENGTH = 64
/** The compiler writes one file here for each part, with the name of the part's folder. */
const BUILDS = 'dist/.tsbuildinfo'
const SOURCE = /\.c?tsx?$|tsconfig\.json$/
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
    ...UNCOMPILED.flatMap((folder) => filesIn(join(root, folder))),
  ]
  const writtenMs = writtenAtMs(program)
  if (sources.some((path) => writtenAtMs(path) > writtenMs)) return false
  const runtime = `${process.version} ${process.platform} ${process.arch}`
  const mark = `${endOf(program, SUM_LENGTH)} ${runtime}`
  return endOf(compiled, mark.length) === mark
}

/** Returns true if no source file or compiler option has changed since the last compile. */
export function isCompiled(root: string): boolean {
  const optionsMs = writtenAtMs(join(root, 'tsconfig.base.json'))
  const { references } = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8'))
  const parts: string[] = references.map(({ path }: { path: string }) => join(root, path))
  return parts.every((part) => {
    const compiledMs = writtenAtMs(join(root, BUILDS, basename(part)))
    const nested = parts.filter((other) => other.startsWith(part + sep))
    const sources = readdirSync(part, { recursive: true, encoding: 'utf8' })
      .map((name) => join(part, name))
      .filter((path) => SOURCE.test(path) && !nested.some((other) => path.startsWith(other + sep)))
    return optionsMs <= compiledMs && sources.every((path) => writtenAtMs(path) <= compiledMs)
  })
}

function filesIn(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : []
}

function writtenAtMs(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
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
