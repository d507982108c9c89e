/**
 * Compiles the examples of docs/build/streams.md. They take the brokers as their first argument.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, parse } from 'node:path'
import { ensureBuilt } from '../../base/testing/build.ts'

ensureBuilt()

const REPOSITORY = join(import.meta.dirname, '../../')
/**
 * The output directory. It is inside the package, so the examples can import the package by name.
 */
const PLACE = join(REPOSITORY, 'dist/examples')
const PAGE = join(REPOSITORY, 'docs/build/streams.md')
/** The names of the examples, in the order in which they appear in docs/build/streams.md. */
const PROGRAMS = ['analytics', 'reminders', 'test']
const OPTIONS = [
  '--ignoreConfig',
  '--strict',
  '--target',
  'es2023',
  '--module',
  'nodenext',
  '--types',
  'node',
]

/** Returns a new folder with a file for each example, such as `analytics.mjs`. */
export function compileExamples(): string {
  const page = readFileSync(PAGE, 'utf8')
  const examples = [...page.matchAll(/```ts\n([\s\S]*?)```/g)].map((match) => match[1]!)
  assert.equal(examples.length, PROGRAMS.length)
  return compile(examples.map((text, i) => [PROGRAMS[i]!, text]))
}

/** Returns the shell commands that load the files of the first example. */
export function loadingCommands(): string {
  return /```sh\n([\s\S]*?)```/.exec(readFileSync(PAGE, 'utf8'))![1]!
}

/** Returns a new folder with an `.mjs` file for each matching program in `source`. */
export function compileExampleFiles(source = 'docs/examples/streams', matching = /./): string {
  const names = readdirSync(join(REPOSITORY, source)).filter((name) => matching.test(name))
  const read = (name: string) => readFileSync(join(REPOSITORY, source, name), 'utf8')
  return compile(names.map((name) => [parse(name).name, read(name)]))
}

function compile(programs: readonly (readonly [name: string, text: string])[]): string {
  mkdirSync(PLACE, { recursive: true })
  const folder = mkdtempSync(join(PLACE, 'streams-'))
  const files = programs.map(([name, text]) => {
    const file = join(folder, `${name}.mts`)
    writeFileSync(file, text.replace("brokers: 'localhost:9092'", 'brokers: process.argv[2]!'))
    return file
  })
  const tsc = join(REPOSITORY, 'node_modules/typescript/bin/tsc')
  const args = [tsc, ...OPTIONS, ...files]
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  assert.equal(status, 0, stdout)
  return folder
}
