/**
 * Says who changed the metadata. The metadata log does not store that, so each node remembers the
 * administrative requests that it has served, and they are matched with events by kind, resource
 * and time.
 */

import type { HandlerContext } from '../../kafka/api/define.ts'
import { shorten } from '../../kafka/audit.ts'
import type { TimelineEvent } from './timeline-event.ts'

export const AUTHOR_LABEL = 'Requested by'
/** Allows for the difference between the clocks of two nodes, and for a late follower. */
const SLACK_MS = 250

export interface Authorship {
  readonly author: string
  /** The names of the events that the request causes. */
  readonly events: readonly string[]
  /** The topics or groups that it names. Null matches any resource. */
  readonly names: readonly string[] | null
  readonly fromMs: number
  readonly toMs: number
}

export function authorOf({ principal, clientHost, clientId }: HandlerContext): string {
  const client = clientId ? ` (${shorten(clientId)})` : ''
  return `${shorten(principal)} from ${clientHost.replace(/^\//, '')}${client}`
}

/** Names every candidate if the requests of several clients could have caused the event. */
export function withAuthor(event: TimelineEvent, requests: readonly Authorship[]): TimelineEvent {
  const name = event.subject.group ?? event.subject.topic
  const distanceMs = ({ fromMs, toMs }: Authorship) =>
    Math.max(0, fromMs - event.atMs, event.atMs - toMs)
  const near = requests.filter(
    (one) =>
      distanceMs(one) <= SLACK_MS &&
      one.events.includes(event.event) &&
      (name === undefined || (one.names?.includes(name) ?? true)),
  )
  if (near.length === 0) return event
  const during = near.filter((one) => distanceMs(one) === 0)
  const authors = new Set((during.length > 0 ? during : near).map(({ author }) => author))
  const detail = { label: AUTHOR_LABEL, value: [...authors].join(' or ') }
  return { ...event, details: [...event.details, detail] }
}
