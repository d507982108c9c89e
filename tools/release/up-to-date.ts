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
const SOURCE = /\.c?tsx?$|tsconfig\.json$/
/** Folders whose files are bundled without passing through the compiler. */
const UNCOMPILED = ['console/static', 'console/styles']

/** Returns true if nothing was compiled or installed since the bundle was written. */
export function isUpToDate(root: string): boolean {
  const dist = join(root, 'dist')
  const program = join(dist, 'node/program.cjs')
  const compiled = join(dist, 'node/program.v8')
  const licences = join(dist, 'node/program.licences.txt')
  if (![program, compiled, licences].every((path) => existsSync(path))) return false
  const folders = readdirSync(dist, { withFileTypes: true }).filter((entry) => entry.isDirectory())
  const sources = [
    ...folders.map(({ name }) => join(dist, name, '.tsbuildinfo')),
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
  const rooms = readdirSync(root).filter((name) => existsSync(join(root, name, 'tsconfig.json')))
  return rooms.every((room) => {
    const compiledMs = writtenAtMs(join(root, 'dist', room, '.tsbuildinfo'))
    const names = readdirSync(join(root, room), { recursive: true, encoding: 'utf8' })
    const isOld = (name: string) => writtenAtMs(join(root, room, name)) <= compiledMs
    return optionsMs <= compiledMs && names.filter((name) => SOURCE.test(name)).every(isOld)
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
