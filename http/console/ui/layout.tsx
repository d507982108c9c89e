/** The building blocks of a page. */
import type { ComponentChildren } from 'preact'
import { useEffect } from 'preact/hooks'
import { session } from '../api/session.ts'
import { visible } from '../format.ts'
import { Icon, type IconName } from './icon.tsx'
import { Text, type Tone } from './text.tsx'

interface PageProps {
  readonly title: string
  readonly parents?: readonly (readonly [label: string, href: string])[]
  readonly badges?: ComponentChildren
  readonly actions?: ComponentChildren
  /** Whether the page lists or adds up resources, of which ACLs may hide some. */
  readonly hasTotals?: boolean
  readonly children: ComponentChildren
}

export function Page({ title, parents = [], badges, actions, hasTotals, children }: PageProps) {
  useEffect(() => {
    document.title = `${visible(title)} · Odradek`
  }, [title])
  return (
    <>
      <header class="page-head">
        <div class="page-title">
          {parents.map(([label, target]) => (
            <a key={target} class="parent" href={target}>
              <Text value={label} />
            </a>
          ))}
          <h1>
            <Text value={title} />
          </h1>
          {badges}
        </div>
        <div class="actions">{actions}</div>
      </header>
      {hasTotals && session.value?.isRestricted && (
        <p class="muted">
          Lists, lag and totals cover only the topics and groups that you may describe.
        </p>
      )}
      {children}
    </>
  )
}

interface CardProps {
  readonly title?: string
  readonly aside?: ComponentChildren
  /** Whether the content reaches the edges, as a table does. */
  readonly isFlush?: boolean
  readonly children: ComponentChildren
}

export function Card({ title, aside, isFlush, children }: CardProps) {
  return (
    <section class="card">
      {title !== undefined && (
        <header>
          <h2>{title}</h2>
          <div class="aside">{aside}</div>
        </header>
      )}
      {isFlush ? children : <div class="card-body">{children}</div>}
    </section>
  )
}

interface StatProps {
  readonly label: string
  readonly note?: ComponentChildren
  readonly tone?: Tone | undefined
  readonly children: ComponentChildren
}

export function Stats({ children }: { children: ComponentChildren }) {
  return <dl class="stats">{children}</dl>
}

export function Stat({ label, note, tone = 'plain', children }: StatProps) {
  return (
    <div class={`stat ${tone}`}>
      <dt>{label}</dt>
      <dd class="stat-value">{children}</dd>
      {note && <dd class="stat-note">{note}</dd>}
    </div>
  )
}

/** A list of labelled values. Entries whose value is undefined are left out. */
export function Facts({ of }: { of: Readonly<Record<string, ComponentChildren>> }) {
  const entries = Object.entries(of).filter(([, value]) => value !== undefined)
  return (
    <dl class="facts">
      {entries.map(([label, value]) => (
        <div key={label}>
          <dt>{label}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  )
}

export interface Tab {
  readonly label: string
  readonly href: string
  readonly isCurrent: boolean
}

export function Tabs({ label, tabs }: { label: string; tabs: readonly Tab[] }) {
  return (
    <nav class="tabs" aria-label={label}>
      {tabs.map((tab) => (
        <a key={tab.label} href={tab.href} aria-current={tab.isCurrent ? 'page' : undefined}>
          {tab.label}
        </a>
      ))}
    </nav>
  )
}

interface NoticeProps {
  readonly tone: Exclude<Tone, 'plain'>
  readonly title?: ComponentChildren
  readonly children?: ComponentChildren
}

export function Notice({ tone, title, children }: NoticeProps) {
  return (
    <div class={`notice ${tone}`} role={tone === 'bad' ? 'alert' : undefined}>
      <Icon name={tone} />
      <div>
        {title && <strong>{title}</strong>}
        {children}
      </div>
    </div>
  )
}

interface EmptyProps {
  readonly icon: IconName
  readonly title: string
  readonly children?: ComponentChildren
}

export function Empty({ icon, title, children }: EmptyProps) {
  return (
    <div class="empty">
      <Icon name={icon} />
      <strong>{title}</strong>
      {children}
    </div>
  )
}

export function Skeleton() {
  return (
    <div class="skeleton" role="status" aria-label="Loading">
      <i />
      <i />
      <i />
      <i />
    </div>
  )
}

export function Meter({ fraction, tone = 'info' }: { fraction: number; tone?: Tone }) {
  const width = `${Math.min(100, Math.max(0, fraction * 100))}%`
  return (
    <span class={`meter ${tone}`}>
      <i style={{ width }} />
    </span>
  )
}
