/** The theme, the time zone and the file for commands, which the browser remembers. */
import { effect, type Signal, signal } from '@preact/signals'

function stored<T extends string>(name: string, choices?: readonly T[]): Signal<T | undefined> {
  const key = `odradek.${name}`
  const value = signal<T | undefined>()
  try {
    const text = localStorage.getItem(key)
    if (text !== null && (choices?.includes(text as T) ?? true)) value.value = text as T
    effect(() => {
      if (value.value !== undefined) localStorage.setItem(key, value.value)
    })
  } catch {
    // The browser blocks storage, so the choice lasts only as long as the page.
  }
  return value
}

const chosenTheme = stored('theme', ['light', 'dark'])
const zone = stored('zone', ['local', 'utc'])
/** The user's own file for `--command-config`. */
export const clientFile = stored<string>('client-file')

const systemQuery = matchMedia('(prefers-color-scheme: dark)')
const isSystemDark = signal(systemQuery.matches)
systemQuery.addEventListener('change', () => {
  isSystemDark.value = systemQuery.matches
})

export function isDark(): boolean {
  return chosenTheme.value === undefined ? isSystemDark.value : chosenTheme.value === 'dark'
}

export function toggleTheme(): void {
  chosenTheme.value = isDark() ? 'light' : 'dark'
}

export function isUtc(): boolean {
  return zone.value === 'utc'
}

export function toggleZone(): void {
  zone.value = isUtc() ? 'local' : 'utc'
}

effect(() => {
  document.documentElement.dataset['theme'] = isDark() ? 'dark' : 'light'
})
