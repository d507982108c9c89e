/**
 * For `node:module`'s register: modules of another build whose classes tell errors apart are those of
 * this one, since the simulated world throws them and the other build's nodes look at them.
 */
interface Places {
  /** Folders, as URLs with a slash at the end. */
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
