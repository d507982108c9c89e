/**
 * The upgrade fixture of a release: a node's data directory after a clean shutdown and after kill
 * -9, and the requests and responses that it exchanged with clients. Later releases are started on
 * these directories and must give the same responses.
 */
import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { gunzipSync, gzipSync } from 'node:zlib'

export const FIXTURES = join(import.meta.dirname, 'fixtures/')

/** Maps relative paths to file contents in base64. */
export type Files = Readonly<Record<string, string>>

/** Complete frames, including the size prefix, in base64. */
export interface Exchange {
  readonly request: string
  readonly response: string
}

export interface Fixture {
  readonly release: string
  readonly format: number
  /** The result of `contentsOf`. */
  readonly contents: unknown
  readonly clean: Files
  readonly killed: Files
  /** The object store, from format 4. */
  readonly store?: Files
  /** In the order in which they were sent. */
  readonly exchanges: readonly Exchange[]
}

/**
 * Matches the files that reserve disk space. Fixtures omit them, because they hold no data and the
 * node recreates them.
 */
const RESERVE = /^(reserve\/|\.reserve-)/

export function readFiles(directory: string): Files {
  const files: Record<string, string> = {}
  for (const path of readdirSync(directory, { recursive: true, encoding: 'utf8' }).sort()) {
    const full = join(directory, path)
    if (statSync(full).isFile() && !RESERVE.test(path))
      files[path] = readFileSync(full).toString('base64')
  }
  return files
}

export function writeFiles(files: Files, directory: string): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), Buffer.from(content, 'base64'))
  }
}

export function writeFixture(fixture: Fixture, file: string): void {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, gzipSync(JSON.stringify(fixture), { level: 9 }))
}

export function readFixture(file: string): Fixture {
  return JSON.parse(gunzipSync(readFileSync(file)).toString()) as Fixture
}
