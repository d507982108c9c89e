/** Copies the running program and its dependencies, whether it is an npm package or a clone. */
import { cpSync, existsSync, readFileSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { PROGRAM } from '../../node/version.ts'

export const PACKAGE_ROOT = fileURLToPath(new URL('../..', PROGRAM))

/** The parts of the package that the command needs. */
const PARTS = [
  'package.json',
  'README.md',
  'LICENSE',
  'cli/bin.cjs',
  'deploy/systemd',
  'deploy/prometheus/alerts.yml',
  'deploy/prometheus/recording.yml',
]
const BUNDLE = /^(commands\.txt|console|revision|[\w-]+\.cjs|program\.(v8|licences\.txt))$/

export function copyPackage(target: string): void {
  for (const part of PARTS) copy(join(PACKAGE_ROOT, part), join(target, part))
  copyMatching('dist/node', BUNDLE, target)
  copyMatching('proto', /\.proto$/, target)
  copyDependencies(PACKAGE_ROOT, [target], new Map())
}

function copy(from: string, to: string, filter = (_path: string) => true): void {
  cpSync(from, to, { recursive: true, dereference: true, filter })
}

function copyMatching(folder: string, names: RegExp, target: string): void {
  const from = join(PACKAGE_ROOT, folder)
  copy(from, join(target, folder), (path) => dirname(path) !== from || names.test(basename(path)))
}

/**
 * Copies the dependencies of the package in `source`. Each goes to the top level, unless another
 * version is there. `copies` is the copy of that package, followed by those that contain it.
 */
function copyDependencies(source: string, copies: string[], sources: Map<string, string>): void {
  const manifest = JSON.parse(readFileSync(join(source, 'package.json'), 'utf8'))
  const added: [from: string, copies: string[]][] = []
  for (const name of Object.keys({ ...manifest.dependencies, ...manifest.optionalDependencies })) {
    const from = findPackage(name, source)
    // Optional dependencies for other platforms are not installed.
    if (from === undefined) continue
    const places = copies.map((copied) => join(copied, 'node_modules', name))
    const visible = places.find((place) => sources.has(place))
    if (visible !== undefined && sources.get(visible) === from) continue
    const parents = visible === undefined ? copies.slice(-1) : copies
    const to = join(parents[0]!, 'node_modules', name)
    sources.set(to, from)
    copy(from, to, (path) => path !== join(from, 'node_modules'))
    added.push([from, [to, ...parents]])
  }
  for (const [from, itsCopies] of added) copyDependencies(from, itsCopies, sources)
}

function findPackage(name: string, directory: string): string | undefined {
  const path = join(directory, 'node_modules', name)
  if (existsSync(join(path, 'package.json'))) return realpathSync(path)
  return dirname(directory) === directory ? undefined : findPackage(name, dirname(directory))
}
