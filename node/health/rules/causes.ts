/** Puts failed links first, and each failed node before the findings that its failure explains. */

import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import type { Finding } from '../findings/finding.ts'
import { LISTED_PER_KIND_MAX } from '../findings/finding.ts'
import { failedReplicaOf } from './availability.ts'

export interface CauseFacts {
  readonly image: MetadataImage
  readonly voters: readonly number[]
}

const isFailedNode = ({ kind }: Finding) => kind === 'node-down' || kind === 'node-unreachable'
const isFailedLink = ({ kind }: Finding) => kind === 'link-down'

/** Takes findings that are sorted by harm, and otherwise keeps their order. */
export function groupedByCause(findings: readonly Finding[], facts: CauseFacts): Finding[] {
  const causes = findings.filter(isFailedNode)
  const failed = causes.map(({ subject }) => subject.node!).sort((a, b) => a - b)
  const others = findings
    .filter((one) => !isFailedNode(one))
    .map((one) => ({ ...one, causeNode: one.causeNode ?? causeOf(one, failed, facts) }))
  const effects = Map.groupBy(others, ({ causeNode }) => causeNode)
  const isCut = (kind: string) =>
    findings.filter((one) => one.kind === kind).length >= LISTED_PER_KIND_MAX
  const explained = causes.flatMap((cause) => {
    const own = effects.get(cause.subject.node) ?? []
    const consequences = [...Map.groupBy(own, ({ kind }) => kind)].map(([kind, same]) => {
      return { kind, severity: same[0]!.severity, summary: summaryOf(same, isCut(kind)) }
    })
    const severity = own.some((one) => one.severity === 'critical') ? 'critical' : cause.severity
    return [{ ...cause, severity, consequences }, ...own]
  })
  // The list of one topic has the consequences of a failed node without the node.
  const rest = others.filter(({ causeNode }) => !failed.includes(causeNode ?? -1))
  return [...rest.filter(isFailedLink), ...explained, ...rest.filter((one) => !isFailedLink(one))]
}

function causeOf(finding: Finding, failed: readonly number[], { image, voters }: CauseFacts) {
  const { kind, resource, subject } = finding
  if (kind === 'partition-not-writable') {
    const state = image.topics.get(subject.topic ?? '')?.partitions[subject.partition ?? -1]
    return state && failedReplicaOf(state, failed)
  }
  if (kind !== 'metadata-log-stalled') return undefined
  const failedVoters = failed.filter((id) => voters.includes(id))
  const hasMajority = 2 * failedVoters.length < voters.length
  return (
    failed.find((id) => resource === `node-${id}`) ?? (hasMajority ? undefined : failedVoters[0])
  )
}

/** `isCut` says that more findings of this kind may exist than are listed. */
function summaryOf(same: readonly Finding[], isCut: boolean): string {
  const { kind, title } = same[0]!
  const count = new Set(same.map(({ resource }) => resource)).size
  if (count === 1) return title
  const what =
    kind === 'partition-not-writable' ? 'partitions are not writable' : 'metadata logs are stalled'
  return `${isCut ? 'At least ' : ''}${count} ${what}`
}
