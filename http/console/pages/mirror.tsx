/** How far is the mirror? A cluster without one shows nothing. */
import { useResource } from '../api/hooks.ts'
import { count, plural } from '../format.ts'
import { Card, Notice } from '../ui/layout.tsx'
import { Table } from '../ui/table.tsx'
import { Badge, Message } from '../ui/text.tsx'

/** Each poll asks the source for its end offsets. */
const POLL_MS = 5000
const PROBLEMS_SHOWN = 3
const TOPICS_SHOWN = 10

export function Mirror() {
  const { data } = useResource('mirror', {}, POLL_MS)
  if (data === undefined || data.source === null) return null
  const { source, sourceError, topics } = data
  const problems = topics.flatMap(({ name, problems }) =>
    problems.map(({ partition, message }) => ({ place: `${name}-${partition}`, message })),
  )
  const promoted = topics.filter(({ state }) => state === 'promoted')
  const urgent = topics.toSorted(
    (a, b) => b.problems.length - a.problems.length || Number(b.lag) - Number(a.lag),
  )
  return (
    <Card
      title="Mirror"
      aside={`From ${source}: ${promoted.length} of ${plural(topics.length, 'topic')} promoted`}
    >
      {sourceError !== null && promoted.length < topics.length && (
        <Notice tone="warn" title="The source cannot be checked">
          <Message value={sourceError} />
        </Notice>
      )}
      {problems.slice(0, PROBLEMS_SHOWN).map(({ place, message }) => (
        <Notice key={place} tone="warn" title={place}>
          <Message value={message} />
        </Notice>
      ))}
      <Table
        label="Mirrored topics, most urgent first"
        rows={urgent.slice(0, TOPICS_SHOWN)}
        keyOf={({ name }) => name}
        columns={[
          { label: 'Topic', cell: ({ name }) => name },
          {
            label: 'State',
            cell: (one) => (
              <Badge tone={one.problems.length > 0 ? 'warn' : 'plain'}>{one.state}</Badge>
            ),
          },
          { label: 'Partitions', class: 'number', cell: (one) => count(one.partitionCount) },
          { label: 'Problems', class: 'number', cell: (one) => count(one.problems.length) },
          { label: 'Lag', class: 'number', cell: ({ lag }) => count(lag) },
        ]}
      />
    </Card>
  )
}
