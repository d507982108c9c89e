/**
 * Compiles the examples of docs/build/streams.md. They take the brokers as their first argument.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const REPOSITORY = fileURLToPath(new URL('../../../', import.meta.url))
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
  mkdirSync(PLACE, { recursive: true })
  const folder = mkdtempSync(join(PLACE, 'streams-'))
  const page = readFileSync(PAGE, 'utf8')
  const examples = [...page.matchAll(/```ts\n([\s\S]*?)```/g)].map((match) => match[1]!)
  assert.equal(examples.length, PROGRAMS.length)
  const files = PROGRAMS.map((name) => join(folder, `${name}.mts`))
  examples.forEach((text, i) => {
    writeFileSync(files[i]!, text.replace("'localhost:9092'", 'process.argv[2]!'))
  })
  compile(files)
  return folder
}

/** Returns the shell commands that load the files of the first example. */
export function loadingCommands(): string {
  return /```sh\n([\s\S]*?)```/.exec(readFileSync(PAGE, 'utf8'))![1]!
}

/** Returns a new folder with an `.mjs` file for each program in docs/examples/streams. */
export function compileExampleFiles(): string {
  mkdirSync(PLACE, { recursive: true })
  const folder = mkdtempSync(join(PLACE, 'streams-'))
  const source = join(REPOSITORY, 'docs/examples/streams')
  const files = readdirSync(source).map((name) => {
    const file = join(folder, name.replace(/\.ts$/, '.mts'))
    copyFileSync(join(source, name), file)
    return file
  })
  compile(files)
  return folder
}

function compile(files: readonly string[]): void {
  const tsc = join(REPOSITORY, 'node_modules/typescript/bin/tsc')
  const args = [tsc, ...OPTIONS, ...files]
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  assert.equal(status, 0, stdout)
}
