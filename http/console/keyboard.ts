/** The keyboard shortcuts that work on every page. */
import { navigate } from './location.ts'
import { href } from './route.ts'
import { SECTIONS } from './sections.ts'

/** How long after `g` the key of a section is accepted. */
const CHORD_MS = 1500

interface Commands {
  openPalette(): void
  openHelp(): void
}

/** Returns a function that removes the listener. */
export function listenToKeys(commands: Commands): () => void {
  let chordStartMs = Number.NEGATIVE_INFINITY
  const actionOf = (event: KeyboardEvent): (() => void) | undefined => {
    const { key, target, timeStamp } = event
    if (document.querySelector('dialog[open]') !== null) return undefined
    if (key === 'k' && (event.ctrlKey || event.metaKey)) return commands.openPalette
    if (event.ctrlKey || event.metaKey || event.altKey) return undefined
    if (target instanceof HTMLElement && target.matches('input, select, textarea')) {
      return key === 'Escape' ? () => target.blur() : undefined
    }
    const isChord = timeStamp - chordStartMs < CHORD_MS
    chordStartMs = key === 'g' && !isChord ? timeStamp : Number.NEGATIVE_INFINITY
    if (isChord) {
      const section = SECTIONS.find((one) => one.key === key)
      return section && (() => navigate(href([section.path])))
    }
    if (key === 'j' || key === 'k') return () => moveRow(key === 'j' ? 1 : -1)
    if (key === '?') return commands.openHelp
    if (key !== '/') return undefined
    const search = document.querySelector<HTMLElement>('[data-search]')
    return search === null ? commands.openPalette : () => search.focus()
  }
  const listener = (event: KeyboardEvent) => {
    const action = actionOf(event)
    if (action === undefined) return
    event.preventDefault()
    action()
  }
  addEventListener('keydown', listener)
  return () => removeEventListener('keydown', listener)
}

/** Focuses the first link of the next or previous row, so that Enter opens it. */
function moveRow(step: number): void {
  const rows = [...document.querySelectorAll<HTMLElement>('main [data-row]')]
  const at = rows.findIndex((row) => row.contains(document.activeElement))
  const row = rows[at === -1 ? 0 : at + step]
  if (row === undefined) return
  const target = row.querySelector<HTMLElement>('a, button')
  if (target === null) row.tabIndex = -1
  ;(target ?? row).focus()
}
