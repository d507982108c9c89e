/**
 * Module hooks for loading another build. The modules that define error classes resolve to this
 * build's copies, so that `instanceof` in the other build recognises the simulation's errors.
 */
interface BuildPaths {
  /** The `dist` directories of the two builds, as URLs with a trailing slash. */
  readonly other: string
  readonly own: string
}

type Resolve = (specifier: string, context: object) => Promise<{ url: string }>

const SHARED: ReadonlySet<string> = new Set([
  'base/assert.js',
  'base/errors.js',
  'base/object-store.js',
  'base/rpc.js',
])

let paths: BuildPaths | undefined

export function initialize(data: BuildPaths): void {
  paths = data
}

export async function resolve(specifier: string, context: object, next: Resolve) {
  const found = await next(specifier, context)
  if (paths === undefined || !found.url.startsWith(paths.other)) return found
  const name = found.url.slice(paths.other.length)
  return SHARED.has(name) ? { ...found, url: paths.own + name } : found
}
