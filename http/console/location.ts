/** The current route, as a signal. */
import { signal } from '@preact/signals'
import { href, parseRoute, type Query } from './route.ts'

export const route = signal(parseRoute(location.hash))

addEventListener('hashchange', () => {
  route.value = parseRoute(location.hash)
})

export function navigate(target: string): void {
  location.hash = target
}

/** Returns the URL of the current view with some parameters changed. */
export function hrefWith(changes: Query): string {
  const { path, query } = route.value
  const given = Object.entries({ ...query, ...changes }).filter(([, value]) => value !== '')
  return href(path, Object.fromEntries(given))
}

/** Changes parameters of the current view without adding an entry to the browser's history. */
export function setQuery(changes: Query): void {
  history.replaceState(null, '', hrefWith(changes))
  route.value = parseRoute(location.hash)
}
