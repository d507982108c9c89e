/** The icons, each drawn as one stroked path on a 16-pixel grid. */
const CIRCLE = 'M8 1.8a6.2 6.2 0 1 0 0 12.4A6.2 6.2 0 0 0 8 1.8z'

const PATHS = {
  overview: 'M1.5 8.5h3l2-5.5 3 10 2-4.5h3',
  topics: 'M2 3.5h12M2 8h8M2 12.5h10',
  groups:
    'M6 3a2.2 2.2 0 1 0 0 4.4A2.2 2.2 0 0 0 6 3zM1.5 13a4 3.4 0 0 1 9 0M11 3.3a2 2 0 0 1 0 4' +
    'M12 10a3 3 0 0 1 2.5 3',
  queues: 'M2 9.5 4 3h8l2 6.5V13H2zM2 9.5h3.5l1 1.5h3l1-1.5H14',
  schemas:
    'M6 2.5C3 2.5 5.5 8 2.5 8c3 0 .5 5.5 3.5 5.5M10 2.5c3 0 .5 5.5 3.5 5.5-3 0-.5 5.5-3.5 5.5',
  transactions: 'M2.5 5h11L11 2.5M13.5 11h-11L5 13.5',
  nodes: 'M2 2.5h12V7H2zM2 9h12v4.5H2zM4.5 4.75h.1M4.5 11.25h.1',
  timeline: `${CIRCLE}M8 4.5V8l2.5 1.5`,
  access: 'M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2',
  search: 'M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9zM10.5 10.5 14 14',
  check: 'm3 8.5 3.5 3.5L13 4.5',
  good: `${CIRCLE}M5.3 8.2l1.9 1.9 3.5-3.9`,
  warn: 'M8 2 14.5 13.5h-13zM8 6.5v3M8 11.5v.1',
  bad: `${CIRCLE}M8 4.8v3.7M8 11v.1`,
  info: `${CIRCLE}M8 7.5v3.7M8 5v.1`,
  copy: 'M5.5 5.5h8v8h-8zM10.5 3.5v-1h-8v8h1',
  close: 'm3.5 3.5 9 9M12.5 3.5l-9 9',
  plus: 'M8 3v10M3 8h10',
  play: 'M4.5 3v10l8-5z',
  pause: 'M5.5 3v10M10.5 3v10',
  download: 'M8 2v8.5L4.5 7M8 10.5 11.5 7M2.5 13.5h11',
  sun:
    'M8 5a3 3 0 1 0 0 6 3 3 0 0 0 0-6zM8 1v1.5M8 13.5V15M1 8h1.5M13.5 8H15' +
    'M3 3l1 1M12 12l1 1M3 13l1-1M12 4l1-1',
  moon: 'M13.5 9.5a5.8 5.8 0 1 1-7-7 5 5 0 0 0 7 7z',
  keyboard: 'M1.5 4h13v8h-13zM4.5 6.7h.1M8 6.7h.1M11.5 6.7h.1M5 9.5h6',
  leave: 'M6.5 2.5h-4v11h4M6.5 8H14l-2.5-2.5M14 8l-2.5 2.5',
}

export type IconName = keyof typeof PATHS

export function Icon({ name }: { name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  )
}

interface IconButtonProps {
  readonly icon: IconName
  readonly label: string
  readonly onClick: () => void
}

export function IconButton({ icon, label, onClick }: IconButtonProps) {
  return (
    <button type="button" class="icon-button" aria-label={label} title={label} onClick={onClick}>
      <Icon name={icon} />
    </button>
  )
}

export function Brand() {
  return (
    <a class="brand" href="#/">
      <img src="console/icon.svg" alt="" width={26} height={26} />
      Odradek
    </a>
  )
}
