// Compiles the sources that have changed, without checking their types, and then bundles them. With
// `--product`, it leaves out tests, tools and type declarations. This file is JavaScript because it
// must run before the first build.
import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { join, resolve, sep } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const TSC = fileURLToPath(new URL('../../node_modules/typescript/bin/tsc', import.meta.url))
const SOURCE = /\.(c?)tsx?$/
const NOT_BUNDLED = /\.(test|suite)\.ts$|^chaos-tests\/|^tools\/(?!release\/)/
/** The compiler needs about half a megabyte for each file. */
const FILES_PER_RUN = 1000

function writtenAtMs(path) {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
}

function outputOf(source) {
  return join('dist', source.replace(SOURCE, '.$1js'))
}

function changedSources() {
  const { references } = JSON.parse(readFileSync('tsconfig.json', 'utf8'))
  const folders = new Set(references.map(({ path }) => path.split('/')[0]))
  const optionsMs = Math.max(writtenAtMs('tsconfig.base.json'), writtenAtMs(TSC))
  return [...folders]
    .flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, name)))
    .map((path) => path.replaceAll(sep, '/'))
    .filter((path) => SOURCE.test(path) && !/\/(node_modules\/|\.)|\.d\.ts$/.test(path))
    .filter((path) => Math.max(optionsMs, writtenAtMs(path)) >= writtenAtMs(outputOf(path)))
}

/** Writes the same JavaScript as `tsc -b`, because `isolatedModules` makes it independent of types. */
function compile(sources) {
  const project = `dist/tsconfig.${process.pid}.json`
  const compilerOptions = {
    rootDir: '..',
    outDir: '.',
    noCheck: true,
    noResolve: true,
    composite: false,
    declaration: false,
    types: [],
    jsx: 'react-jsx',
    jsxImportSource: 'preact',
  }
  const files = sources.map((source) => `../${source}`)
  mkdirSync('dist/.tsbuildinfo', { recursive: true })
  // A newer file in this folder marks the bundles as outdated.
  if (!sources.every((path) => NOT_BUNDLED.test(path))) writeFileSync('dist/.tsbuildinfo/unchecked', '')
  writeFileSync(project, JSON.stringify({ extends: '../tsconfig.base.json', compilerOptions, files }))
  const startedMs = writtenAtMs(project)
  const { status } = spawnSync(process.execPath, [TSC, '-p', project], { stdio: ['ignore', 2, 2] })
  rmSync(project)
  for (const output of sources.map(outputOf)) {
    // The next build must compile a source that was edited while the compiler ran.
    if (status === 0) utimesSync(output, startedMs / 1000, startedMs / 1000)
    else rmSync(output, { force: true })
  }
  if (status !== 0) process.exit(1)
}

const isProductOnly = process.argv.includes('--product')
const changed = changedSources().filter((path) => !(isProductOnly && NOT_BUNDLED.test(path)))
for (let done = 0; done < changed.length; done += FILES_PER_RUN) {
  const batch = changed.slice(done, done + FILES_PER_RUN)
  process.stderr.write(`Compiling ${done + batch.length} of ${changed.length} files\n`)
  compile(batch)
}
const { bundle } = await import(pathToFileURL(resolve('dist/tools/release/bundle.js')))
await bundle(process.cwd(), { withTypes: !isProductOnly })
