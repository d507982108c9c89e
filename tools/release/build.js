// Compiles the sources that have changed, without checking their types, and then bundles them. With
// `--product`, it leaves out tests, tools and type declarations. This file is JavaScript because it
// must run before the first build.
import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, utimesSync, writeFileSync } from 'node:fs'
import { join, resolve, sep } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

const TSC = fileURLToPath(new URL('../../node_modules/typescript/bin/tsc', import.meta.url))
const SOURCE = /\.(c?)tsx?$/
const IGNORED = /\/(node_modules\/|\.)|\.d\.ts$/
const NOT_BUNDLED = /\.(test|suite)\.ts$|^chaos-tests\/|^tools\/(?!release\/)/
/** The compiler needs about half a megabyte for each file. */
const FILES_PER_RUN = 1000

function writtenAtMs(path) {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
}

function outputOf(source) {
  return `dist/${source.replace(SOURCE, '.$1js')}`
}

/** Lists the files of the projects' folders below `root`. */
function filesIn(root) {
  const { references } = JSON.parse(readFileSync('tsconfig.json', 'utf8'))
  const folders = new Set(references.map(({ path }) => join(root, path.split('/')[0])))
  return [...folders]
    .filter((folder) => existsSync(folder))
    .flatMap((folder) => readdirSync(folder, { recursive: true }).map((name) => join(folder, name)))
    .map((path) => path.replaceAll(sep, '/'))
}

function hasChanged(source, optionsMs) {
  const output = statSync(outputOf(source), { throwIfNoEntry: false })
  // An interrupted compiler can leave an empty file.
  if (output === undefined || output.size === 0) return true
  // A renamed or restored file keeps its mtime, but gets a new ctime.
  return Math.max(optionsMs, statSync(source).ctimeMs) >= output.mtimeMs
}

/** A newer file in this folder marks the bundles as outdated. */
function outdateBundles() {
  writeFileSync('dist/.tsbuildinfo/unchecked', '')
}

/** Removes the output of deleted sources, so that importing one fails as in a fresh clone. */
function removeOrphans(sources) {
  const outputs = new Set(sources.map(outputOf))
  // The bundles have no source maps.
  for (const map of filesIn('dist').filter((path) => path.endsWith('js.map'))) {
    const output = map.slice(0, -'.map'.length)
    if (outputs.has(output)) continue
    outdateBundles()
    for (const path of [output, map]) rmSync(path, { force: true })
  }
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
  if (!sources.every((path) => NOT_BUNDLED.test(path))) outdateBundles()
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
const sources = filesIn('.').filter((path) => SOURCE.test(path) && !IGNORED.test(path))
mkdirSync('dist/.tsbuildinfo', { recursive: true })
removeOrphans(sources)
const optionsMs = Math.max(writtenAtMs('tsconfig.base.json'), writtenAtMs(TSC))
const changed = sources
  .filter((path) => !(isProductOnly && NOT_BUNDLED.test(path)))
  .filter((path) => hasChanged(path, optionsMs))
for (let done = 0; done < changed.length; done += FILES_PER_RUN) {
  const batch = changed.slice(done, done + FILES_PER_RUN)
  process.stderr.write(`Compiling ${done + batch.length} of ${changed.length} files\n`)
  compile(batch)
}
const { bundle } = await import(pathToFileURL(resolve('dist/tools/release/bundle.js')))
await bundle(process.cwd(), { withTypes: !isProductOnly })
