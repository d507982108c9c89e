/** odradek mirror status */
import { UserError } from '../../base/errors.ts'
import { bytesText, counted } from '../../base/units.ts'
import { lagOf, type MirrorStatus, problemOf, summaryOf } from '../../base/wire/messages/mirror.ts'
import { lookUpTopics } from '../../libraries/client/admin/mirror.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { EXIT } from '../client/session.ts'
import { type Format, printRows, printStatus } from '../output.ts'
import { expectStatus, listed } from './sides.ts'
import { selectorOf, statesOf } from './states.ts'

const PROBLEMS_SHOWN_MAX = 50
const STATE_NOTES = {
  deleted: 'deleted here',
  returned: 'moved back to the source',
  returning: 'warning: `odradek mirror back` has begun, but has not finished',
}

export async function status(cluster: Cluster, format: Format): Promise<void> {
  const mirror = await expectStatus(remoteRequests(cluster), true)
  const { source, sourceError } = mirror
  const states = statesOf(mirror)
  const shown = (topic: string, state: string) =>
    state === 'promoted' ? states.get(topic)! : state
  const rate = source.throttleRate > 0 ? `, at most ${bytesText(source.throttleRate)}/s a node` : ''
  printStatus(`source: cluster ${source.clusterId} at ${source.bootstrap}${rate}`)
  if (format === 'text') {
    printRows(
      mirror.topics.map((topic) => summaryOf(mirror, topic)),
      [
        { title: 'TOPIC', value: ({ name }) => name },
        { title: 'PARTITIONS', value: ({ partitionCount }) => partitionCount },
        { title: 'STATE', value: ({ name, state }) => shown(name, state) },
        { title: 'LAG', value: ({ lag }) => lag ?? '?' },
      ],
      format,
    )
  } else {
    const known = (offset: number) => (offset < 0 ? null : offset)
    const rows = mirror.topics.flatMap(({ name: topic, partitions }) =>
      partitions.map((one) => ({
        topic,
        partition: one.partition,
        state: one.state,
        lag: lagOf(one) ?? null,
        copiedOffset: known(one.copiedOffset),
        sourceEndOffset: known(one.sourceEndOffset),
        topicState: states.get(topic),
        problem: problemOf(mirror, topic, one) ?? null,
      })),
    )
    printRows(
      rows,
      [
        { title: 'TOPIC', value: ({ topic }) => topic },
        { title: 'PARTITION', value: ({ partition }) => partition },
        { title: 'STATE', value: ({ topic, state }) => shown(topic, state) },
        { title: 'COPIED', value: ({ copiedOffset }) => copiedOffset ?? '?' },
        { title: 'SOURCE END', value: ({ sourceEndOffset }) => sourceEndOffset ?? '?' },
        { title: 'LAG', value: ({ lag }) => lag ?? '?' },
      ],
      format,
    )
  }
  for (const [state, text] of Object.entries(STATE_NOTES)) {
    const names = [...states.keys()].filter((name) => states.get(name) === state)
    if (names.length > 0) printStatus(`${text}: ${listed(names, 20)}`)
  }
  if (sourceError !== null) printStatus(`warning: cannot check the source: ${sourceError}`)
  warnOfUncopied(mirror)
  reportProblems(mirror)
  await expectNoLaterWrites(cluster, mirror)
}

async function expectNoLaterWrites(cluster: Cluster, { anchors }: MirrorStatus): Promise<void> {
  const names = [...new Set(anchors.map(({ topic }) => topic))]
  const ends = await lookUpTopics(remoteRequests(cluster), names, { at: 'latest' })
  const written = anchors.flatMap(({ topic, partition, offset }) =>
    (ends.get(topic)?.offsets[partition] ?? 0) > offset ? `${topic}-${partition}` : [],
  )
  if (written.length === 0) return
  const message = `a producer has written here since the move back, to ${listed(written)}`
  throw new UserError(message, EXIT.unhealthy)
}

/** Throws UserError if there are any. */
export function reportProblems(mirror: MirrorStatus): void {
  const problems = mirror.topics.flatMap((topic) =>
    summaryOf(mirror, topic).problems.map(
      (one) => `${topic.name}-${one.partition}: ${one.message}`,
    ),
  )
  for (const line of problems.slice(0, PROBLEMS_SHOWN_MAX)) printStatus(line)
  if (problems.length === 0) return
  throw new UserError(
    `the mirror has problems in ${counted(problems.length, 'partition')}`,
    EXIT.unhealthy,
  )
}

/** `status` must have checked the source. */
export function warnOfUncopied(status: MirrorStatus): void {
  const states = statesOf(status)
  const names = status.uncopiedTopics
    .filter((name) => states.get(name) !== 'deleted')
    .filter(selectorOf(status.source))
  if (names.length === 0) return
  const advice = 'repeat `odradek mirror create` to copy them'
  printStatus(`warning: the source has topics without a copy: ${listed(names, 20)}; ${advice}`)
}
