/**
 * Module hooks for loading another build. The modules that define error classes resolve to this
 * build's copies, so that `instanceof` in the other build recognises the simulation's errors.
 */
interface Places {
  /** The `dist` directories of the two builds, as URLs with a trailing slash. */
  readonly other: string
  readonly own: string
}

type Resolve = (specifier: string, context: object) => Promise<{ url: string }>

const SHARED: ReadonlySet<string> = new Set(['base/assert.js', 'base/errors.js', 'base/rpc.js'])

let places: Places | undefined

export function initialize(data: Places): void {
  places = data
}

export async function resolve(specifier: string, context: object, next: Resolve) {
  const found = await next(specifier, context)
  if (places === undefined || !found.url.startsWith(places.other)) return found
  const name = found.url.slice(places.other.length)
  return SHARED.has(name) ? { ...found, url: places.own + name } : found
}
