/** Draws each partition as a tile in its leader's colour, above one bar for each replica. */

import { useState } from 'preact/hooks'
import { isInternalTopic } from '../../../base/wire/topic-names.ts'
import type { Overview, OverviewPartition } from '../../api/cluster.ts'
import { count, plural, rate } from '../format.ts'
import { href } from '../route.ts'
import { HEALTH } from '../ui/cluster.tsx'
import { Card, Empty } from '../ui/layout.tsx'
import { Example, nodeColour, TopicLink } from '../ui/text.tsx'

const TOPICS_SHOWN = 12

export function PartitionMap({ overview }: { overview: Overview }) {
  const [isExpanded, setExpanded] = useState(false)
  const { partitions, counts, nodes } = overview
  if (partitions.length === 0) return <NoTopics />
  const topics = new Map<string, OverviewPartition[]>()
  for (const one of partitions) {
    if (!topics.has(one.topic)) topics.set(one.topic, [])
    topics.get(one.topic)!.push(one)
  }
  // The order does not follow the exact rate, so that rows do not jump around.
  const rank = ([name, list]: [string, OverviewPartition[]]) =>
    (list.some(({ health }) => health !== 'healthy') ? 0 : 4) +
    (name.startsWith('__') ? 2 : 0) +
    (topics.size > TOPICS_SHOWN && list.every((one) => !one.recordsPerSecond) ? 1 : 0)
  const rows = [...topics].sort((a, b) => rank(a) - rank(b))
  const shown = partitions.filter(({ topic }) => !isInternalTopic(topic)).length
  const isPartial = shown < counts.partitions
  return (
    <Card title="Partitions" aside={<Legend nodes={nodes} />} isFlush>
      <ul class="map">
        {(isExpanded ? rows : rows.slice(0, TOPICS_SHOWN)).map(([name, list]) => (
          <li key={name} data-row>
            <TopicLink name={name} />
            <div class="tiles">
              {list.map((partition) => (
                <Tile key={partition.partition} partition={partition} />
              ))}
            </div>
            <span class="number muted">{rate(rateOf(list))}</span>
          </li>
        ))}
      </ul>
      {(isPartial || rows.length > TOPICS_SHOWN) && (
        <div class="pager">
          <span>
            {isPartial &&
              `The map has the ${count(shown)} least healthy and busiest of ` +
                `${plural(counts.partitions, 'partition')}. `}
            <a href={href(['topics'])}>List all topics</a>
          </span>
          {rows.length > TOPICS_SHOWN && (
            <button type="button" onClick={() => setExpanded(!isExpanded)}>
              {isExpanded ? 'Show fewer' : `Show ${count(rows.length - TOPICS_SHOWN)} more`}
            </button>
          )}
        </div>
      )}
    </Card>
  )
}

function rateOf(partitions: readonly OverviewPartition[]): number | null {
  if (partitions.some(({ recordsPerSecond }) => recordsPerSecond === null)) return null
  return partitions.reduce((sum, { recordsPerSecond }) => sum + recordsPerSecond!, 0)
}

function Legend({ nodes }: Pick<Overview, 'nodes'>) {
  return (
    <>
      Coloured by leader, with a bar for each replica
      {nodes.map(({ id }) => (
        <span key={id} class={`legend ${nodeColour(id)}`}>
          Node {id}
        </span>
      ))}
    </>
  )
}

function Tile({ partition: one }: { partition: OverviewPartition }) {
  const { topic, partition, leader, replicas, isr, health } = one
  const label =
    `${topic}-${partition}: ${HEALTH[health][1]}\nLeader: ${leader ?? 'none'}\n` +
    `Replicas: ${replicas.join(', ')}\nIn sync: ${isr.join(', ') || 'none'}`
  const colour = leader === null ? 'bad' : nodeColour(leader)
  return (
    <span class={`tile ${health} ${colour}`} role="img" aria-label={label} title={label}>
      <b>{partition}</b>
      <span>
        {replicas.map((id) => (
          <i key={id} class={isr.includes(id) ? nodeColour(id) : 'missing'} />
        ))}
      </span>
    </span>
  )
}

function NoTopics() {
  return (
    <Card isFlush>
      <Empty icon="topics" title="No topics yet">
        <p>
          <a href={href(['topics'])}>Create a topic</a>, or produce a first record and watch it
          appear here.
        </p>
        <Example of="npx odradek produce greetings hello" />
      </Empty>
    </Card>
  )
}
