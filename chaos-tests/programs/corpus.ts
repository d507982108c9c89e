/** The cases of the corpus of released programs, and their recordings. See README.md. */
import { createHash } from 'node:crypto'
import { appendFileSync, existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'

export const ROOT = fileURLToPath(new URL('../../../', import.meta.url))
export const CORPUS = join(ROOT, 'chaos-tests/programs')
const PARTS = ['quick', 'long']
const RECORDING = 'recorded.json'
/** Lists every case that was ever recorded, so that a deletion is noticed. */
const INDEX = join(CORPUS, 'recorded.txt')

export interface Recording {
  readonly release: string
  /** The result of `digestOf` when the case was recorded. */
  readonly digest: string
  /** The lines that the release printed. */
  readonly output: readonly string[]
  /** Added by hand if the release's result was wrong. */
  readonly correction?: { readonly reason: string; readonly output: readonly string[] }
}

/** Returns the names of all cases, such as `quick/readme`. */
export function caseNames(): string[] {
  return PARTS.flatMap((part) => entriesOf(part).map((name) => `${part}/${name}`))
}

export function filesOf(name: string): string[] {
  return entriesOf(name).filter((file) => file !== RECORDING)
}

function entriesOf(folder: string): string[] {
  return readdirSync(join(CORPUS, folder))
    .filter((entry) => !entry.startsWith('.'))
    .sort()
}

/** Hashes a case's files and its output, so that an edit of either is noticed. */
export function digestOf(name: string, output: readonly string[]): string {
  const files = filesOf(name).map((file) => [file, readFileSync(join(CORPUS, name, file), 'utf8')])
  return createHash('sha256').update(JSON.stringify({ files, output })).digest('hex')
}

export function recordingOf(name: string): Recording | undefined {
  const path = join(CORPUS, name, RECORDING)
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : undefined
}

/** Throws if the case already has a recording. */
export function record(name: string, release: string, output: readonly string[]): void {
  const recording: Recording = { release, digest: digestOf(name, output), output }
  const text = `${JSON.stringify(recording, undefined, 2)}\n`
  writeFileSync(join(CORPUS, name, RECORDING), text, { flag: 'wx' })
  appendFileSync(INDEX, `${indexLineOf(name)}\n`)
}

/** The line omits the part, because a case may move to the other one. */
export function indexLineOf(name: string): string {
  return `${basename(name)} ${recordingOf(name)?.digest}`
}

export function indexLines(): string[] {
  return readFileSync(INDEX, 'utf8').trimEnd().split('\n')
}
