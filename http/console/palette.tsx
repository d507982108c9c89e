/** The dialogs that the keyboard opens: a search over the whole cluster, and the shortcuts. */
import { useEffect, useState } from 'preact/hooks'
import { useResource } from './api/hooks.ts'
import { count } from './format.ts'
import { navigate } from './location.ts'
import { href } from './route.ts'
import { SECTIONS } from './sections.ts'
import { closeDialog, Dialog } from './ui/dialog.tsx'
import { Icon, type IconName } from './ui/icon.tsx'
import { Facts } from './ui/layout.tsx'
import { Text } from './ui/text.tsx'

const MATCHES_PER_KIND = 6
const TYPING_DELAY_MS = 100

interface Destination {
  readonly label: string
  readonly kind: string
  readonly icon: IconName
  readonly href: string
}

function useDestinations(text: string) {
  const [search, setSearch] = useState('')
  useEffect(() => {
    const timer = setTimeout(() => setSearch(text), TYPING_DELAY_MS)
    return () => clearTimeout(timer)
  }, [text])
  const request = search === '' ? undefined : { search, limit: MATCHES_PER_KIND }
  const topics = useResource('topics', request, 0)
  const groups = useResource('groups', request, 0)
  const to = (kind: string, icon: IconName, label: string, ...path: string[]) => {
    return { kind, icon, label, href: href(path) }
  }
  const position = ({ label }: Destination) => label.toLowerCase().indexOf(text.toLowerCase())
  const rank = (one: Destination) => (one.label === text ? -1 : position(one))
  const destinations = [
    ...SECTIONS.map(({ icon, label, path }) => to('Page', icon, label, path)),
    ...(topics.data?.items ?? []).map(({ name }) => to('Topic', 'topics', name, 'topics', name)),
    ...(groups.data?.items ?? []).map(({ group }) => to('Group', 'groups', group, 'groups', group)),
  ]
    .filter((one) => position(one) >= 0)
    .sort((a, b) => rank(a) - rank(b))
  const lists = text === '' ? [] : [topics, groups]
  const isSettled = lists.every(({ key }) => search === text && key === JSON.stringify(request))
  const omitted = lists.reduce(
    (sum, { data }) => sum + (data ? data.total - data.items.length : 0),
    0,
  )
  const hasFailed = lists.some(({ error, data }) => error || data?.unreachableNodes.length)
  return { destinations, isSettled, omitted, hasFailed }
}

export function Palette() {
  const [text, setText] = useState('')
  const [chosen, setChosen] = useState(0)
  const [isSubmitted, setSubmitted] = useState(false)
  const { destinations, isSettled, omitted, hasFailed } = useDestinations(text.trim())
  const { length } = destinations
  const at = Math.min(chosen, length - 1)
  const note =
    (hasFailed && 'Some topics or groups could not be searched.') ||
    (omitted > 0 && `${count(omitted)} more match. Type more of the name.`) ||
    (length === 0 && 'No page, topic or group has this name.')
  const move = (event: KeyboardEvent) => {
    if (event.key !== 'ArrowDown' && event.key !== 'ArrowUp') return
    event.preventDefault()
    if (length > 0) setChosen((at + length + (event.key === 'ArrowDown' ? 1 : -1)) % length)
  }
  const open = (event: Event) => {
    event.preventDefault()
    setSubmitted(true)
  }
  // Enter waits for the matches of the whole text.
  useEffect(() => {
    if (!isSubmitted || !isSettled) return
    setSubmitted(false)
    if (length === 0) return
    closeDialog()
    navigate(destinations[at]!.href)
  }, [isSubmitted, isSettled])
  return (
    <Dialog title="Go to" class="palette">
      <form onSubmit={open}>
        <input
          role="combobox"
          aria-label="Go to a page, topic or group"
          aria-expanded={length > 0}
          aria-controls="destinations"
          aria-activedescendant={length > 0 ? `destination-${at}` : undefined}
          placeholder="Go to a page, topic or group…"
          value={text}
          onKeyDown={move}
          onInput={(event) => {
            setText(event.currentTarget.value)
            setChosen(0)
            setSubmitted(false)
          }}
        />
      </form>
      <div id="destinations" role="listbox" aria-label="Matches" hidden={length === 0}>
        {destinations.map((one, index) => (
          <a
            key={one.href}
            id={`destination-${index}`}
            role="option"
            aria-selected={index === at}
            href={one.href}
            onClick={closeDialog}
          >
            <Icon name={one.icon} />
            <Text value={one.label} />
            <small>{one.kind}</small>
          </a>
        ))}
      </div>
      {isSettled && note && <p class="dialog-body muted">{note}</p>}
    </Dialog>
  )
}

export function Shortcuts() {
  const keys = (...names: string[]) => (
    <span class="row">
      {names.map((name) => (
        <kbd>{name}</kbd>
      ))}
    </span>
  )
  const sections = SECTIONS.map(({ label, key }) => [label, keys('g', key)])
  return (
    <Dialog title="Keyboard shortcuts">
      <div class="dialog-body shortcuts">
        <Facts
          of={{
            'Go to anything': keys('Ctrl K'),
            'Filter or search': keys('/'),
            'Next row': keys('j'),
            'Previous row': keys('k'),
            'Open the row': keys('Enter'),
            Close: keys('Esc'),
            'This list': keys('?'),
          }}
        />
        <Facts of={Object.fromEntries(sections)} />
      </div>
    </Dialog>
  )
}
