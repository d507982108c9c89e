/**
 * The URL of each view. Routes are kept in the fragment, so the console works under any sub-path of
 * a proxy, and search expressions stay out of the proxy's access log.
 */
export type Query = Readonly<Record<string, string | number | boolean | undefined>>

export interface Route {
  readonly path: readonly string[]
  readonly query: Readonly<Record<string, string>>
}

/** Encodes the parameters that have a value, with the leading question mark. */
export function queryString(query: Query): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined)
  const text = new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString()
  return text === '' ? '' : `?${text}`
}

export function href(path: readonly (string | number)[], query: Query = {}): string {
  return `#/${path.map((part) => encodeURIComponent(part)).join('/')}${queryString(query)}`
}

export function parseRoute(hash: string): Route {
  const [, path = '', query = ''] = /^#?\/?([^?]*)\??(.*)$/s.exec(hash)!
  return {
    path: path === '' ? [] : path.split('/').map(decode),
    query: Object.fromEntries(new URLSearchParams(query)),
  }
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part)
  } catch {
    return part
  }
}
