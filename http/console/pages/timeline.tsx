/** What happened at 14:02? Elections, ISR changes, restarts, rebalances and admin changes. */
import type { Timeline, TimelineCategory, TimelineEvent } from '../../api/diagnosis.ts'
import { useResource } from '../api/hooks.ts'
import { visible } from '../format.ts'
import { hrefWith, route, setQuery } from '../location.ts'
import { SubjectLinks } from '../ui/cluster.tsx'
import { SEVERITY_TONES } from '../ui/findings.tsx'
import { TimeField } from '../ui/form.tsx'
import { Icon } from '../ui/icon.tsx'
import { Card, Empty, Page, Tabs } from '../ui/layout.tsx'
import { Freshness, Loaded } from '../ui/resource.tsx'
import { Badge, Prose, Text, Time } from '../ui/text.tsx'

/** The nodes of a cluster do not start at the same instant. */
const START_SPREAD_MS = 2000

const CATEGORIES: Readonly<Record<TimelineCategory, string>> = {
  election: 'Elections',
  isr: 'ISR changes',
  node: 'Nodes',
  rebalance: 'Rebalances',
  admin: 'Admin changes',
  finding: 'Findings',
}

export function TimelinePage() {
  const { category, before, node, topic, group } = route.value.query
  const toMs = before === undefined ? undefined : Number(before)
  const timeline = useResource('timeline', {
    categories: category === undefined ? undefined : [category as TimelineCategory],
    node: node === undefined ? undefined : Number(node),
    toMs,
    topic,
    group,
  })
  const tabs = [['', 'Everything'] as const, ...Object.entries(CATEGORIES)].map(([name, label]) => {
    return { label, href: hrefWith({ category: name }), isCurrent: name === (category ?? '') }
  })
  const filters = Object.entries({ node, topic, group }).filter(([, value]) => value !== undefined)
  return (
    <Page title="Timeline" actions={<Freshness of={timeline} />}>
      <Tabs label="Categories" tabs={tabs} />
      <div class="controls">
        <TimeField label="Events before" ms={toMs} onChange={(ms) => setQuery({ before: ms })} />
        {toMs !== undefined && (
          <a class="button" href={hrefWith({ before: undefined })}>
            Back to now
          </a>
        )}
        {filters.map(([name, value]) => (
          <a key={name} class="button" href={hrefWith({ [name]: undefined })}>
            Only {name} {visible(value!)} <Icon name="close" />
          </a>
        ))}
      </div>
      <Loaded resource={timeline}>{(data) => <Events timeline={data} />}</Loaded>
    </Page>
  )
}

/** The next page repeats the last millisecond, which may have more events, if it can advance. */
function olderThan(events: readonly TimelineEvent[]): number {
  const lastMs = events.at(-1)!.atMs
  return events[0]!.atMs === lastMs ? lastMs : lastMs + 1
}

function Events({ timeline }: { timeline: Timeline }) {
  const { events, hasMore, sinceMs, completeSinceMs } = timeline
  const isComplete = completeSinceMs !== null && completeSinceMs - sinceMs <= START_SPREAD_MS
  return (
    <Card isFlush>
      {events.length === 0 && (
        <Empty icon="timeline" title="No events match">
          {!isComplete && <p>Some events are missing from the history, as explained below.</p>}
        </Empty>
      )}
      <ol class="events">
        {events.map((event) => (
          <li class={event.severity === 'info' ? 'plain' : SEVERITY_TONES[event.severity]} data-row>
            <Time ms={event.atMs} />
            <div>
              <p>
                <Prose text={event.summary} />{' '}
                {event.severity !== 'info' && (
                  <Badge tone={SEVERITY_TONES[event.severity]}>{event.severity}</Badge>
                )}
              </p>
              <small class="row">
                {event.details.map(({ label, value }) => (
                  <span key={label}>
                    {label}: <Text value={value} />
                  </span>
                ))}
              </small>
            </div>
            <div class="row">
              <SubjectLinks subject={event.subject} />
            </div>
          </li>
        ))}
      </ol>
      <div class="pager">
        <span>
          The history begins at <Time ms={sinceMs} />.{' '}
          {completeSinceMs === null && 'It lacks the events of the nodes that did not respond.'}
          {completeSinceMs !== null && !isComplete && (
            <>
              It is incomplete before <Time ms={completeSinceMs} />, because a node has restarted or
              has dropped its oldest events.
            </>
          )}
        </span>
        {hasMore && (
          <a class="button" href={hrefWith({ before: olderThan(events) })}>
            Older events
          </a>
        )}
      </div>
    </Card>
  )
}
