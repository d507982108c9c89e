/** The rules for the state of one node, such as its connections, its certificate and its clock. */

import { counted, durationText } from '../../../base/units.ts'
import type { Disagreement } from '../../../kafka/config/shared-defaults.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { backupFailureOf, needsOfCause } from '../../../kafka/metadata/tier/backup-failure.ts'
import type { ConnectionUsage } from '../../../kafka/server/connection-limits.ts'
import { JUMP_THRESHOLD_MS } from '../../peers/cluster-time.ts'
import { type Kind, ofKind } from '../findings/catalogue.ts'
import type { Finding, Symptom } from '../findings/finding.ts'
import { DESCRIBE_CLUSTER, describeTopic, type Guarded } from '../findings/visibility.ts'
import { CRASHES_KEPT } from '../samples/crashes.ts'
import { DEPARTURES_KEPT } from '../samples/metadata.ts'
import { HOUR_MS, MINUTE_MS, type Series } from '../samples/series.ts'
import { isFull, type Shortages } from '../samples/shortages.ts'
import type { TrafficFacts } from '../samples/traffic.ts'
import { QUIET_MS } from '../samples/traffic.ts'

const NEAR_LIMIT_SHARE = 0.8
const EXPIRING_MS = 14 * 24 * HOUR_MS

/** Returns the fields of a finding about a node. */
export function ofNode(kind: Kind, node: number, clientHost?: string) {
  const subject = { node, ...(clientHost !== undefined && { clientHost }) }
  const needs = [DESCRIBE_CLUSTER]
  return { ...ofKind(kind), resource: `node-${node}`, subject, details: [], durationMs: 0, needs }
}

export function* connectionsNearLimit(
  node: number,
  { count, limit, top }: ConnectionUsage,
): Generator<Guarded<Finding>> {
  if (count === 0 || count < NEAR_LIMIT_SHARE * limit) return
  yield {
    ...ofNode('connections-near-limit', node, top.address),
    title: `Node ${node} is running out of connections`,
    evidence: `Clients hold ${count} of ${limit} connections, and ${top.address} has ${top.count}.`,
    action:
      'Restart the client if it leaks connections. Otherwise raise the open file limit ' +
      '(LimitNOFILE) or `max.connections`.',
  }
}

export function* certificateExpiry(
  node: number,
  endsMs: number | undefined,
  nowMs: number,
): Generator<Guarded<Finding>> {
  if (endsMs === undefined || endsMs - nowMs >= EXPIRING_MS) return
  const isExpired = endsMs <= nowMs
  yield {
    ...ofNode(isExpired ? 'certificate-expired' : 'certificate-expiring', node),
    title: `A certificate of node ${node} ${isExpired ? 'has expired' : 'expires soon'}`,
    evidence: `Its certificate or a CA has the expiry date ${new Date(endsMs).toISOString()}.`,
    action: 'Replace the file. The node loads it without a restart.',
  }
}

/** Both halves of the last minute must have failures, so that a single attempt does not count. */
export function* failingHandshakes(
  node: number,
  counts: Series,
  { remote, reason }: { readonly remote: string; readonly reason: string },
): Generator<Guarded<Finding>> {
  const first = counts.at(counts.lastMs - MINUTE_MS)
  const middle = counts.at(counts.lastMs - MINUTE_MS / 2)
  if (!(first < middle && middle < counts.latest)) return
  const host = remote.replace(/:\d+$/, '')
  yield {
    ...ofNode('tls-handshakes-failing', node, host),
    title: `TLS handshakes with node ${node} keep failing`,
    evidence:
      `${counted(counts.latest - first, 'handshake')} failed in the last minute, most recently ` +
      `with ${host}: ${reason.trim()}.`,
    action: "Run `odradek doctor --command-config FILE` with that client's settings.",
  }
}

export function* clockOff(node: number, aheadMs: number): Generator<Guarded<Finding>> {
  if (Math.abs(aheadMs) <= MINUTE_MS) return
  yield {
    ...ofNode('clock-off', node),
    title: `The clock of node ${node} is ${aheadMs > 0 ? 'ahead' : 'behind'}`,
    evidence: `It differs from the time of the cluster by ${durationText(Math.abs(aheadMs))}.`,
    action:
      aheadMs < JUMP_THRESHOLD_MS
        ? 'Synchronize the clocks with NTP.'
        : 'Synchronize the clocks with NTP. If they are right, as after a shutdown, wait a day.',
  }
}

export function* settingsDiffer(
  node: number,
  disagreements: readonly Disagreement[],
): Generator<Guarded<Finding>> {
  const overruled = disagreements.filter(({ values, agreed }) => values.get(node) !== agreed)
  if (overruled.length === 0) return
  const textOf = (value: string | null) => (value === null ? 'no value' : `'${value}'`)
  const sentences = overruled.map(({ name, values, agreed }) => {
    const own = [...values].map(([id, value]) => `node ${id} has ${textOf(value)}`)
    return `For ${name}, ${own.join(', ')}, and all apply ${textOf(agreed)}.`
  })
  yield {
    ...ofNode('settings-differ', node),
    title: `Node ${node} differs from others in ${overruled.map(({ name }) => name).join(', ')}`,
    evidence: sentences.join(' '),
    action: 'Give every broker the same value in its file, and restart those that you change.',
  }
}

export function* leaderLacksRecords(node: number, objections: Series): Generator<Guarded<Finding>> {
  if (!(objections.increase > 0)) return
  yield {
    ...ofNode('leader-lacks-records', node),
    title: `Followers on node ${node} had committed records that their leader lacked`,
    evidence: `They have recently reported that ${counted(objections.increase, 'time')}.`,
    action: 'Check the disk of the node that the log event controller.leader_removed names.',
  }
}

export function* shareStateWritesFailing(
  node: number,
  failures: Series,
): Generator<Guarded<Finding>> {
  if (!(failures.increase > 0)) return
  yield {
    ...ofNode('share-state-writes-failing', node),
    title: `Node ${node} cannot store the acknowledgements of share groups`,
    evidence: `${counted(failures.increase, 'write')} to the share coordinator failed recently.`,
    action: 'Check that every partition of __share_group_state is writable.',
  }
}

export function* backupFailed(node: number, image: MetadataImage): Generator<Guarded<Finding>> {
  const cause = backupFailureOf(image)
  if (cause === null) return
  yield {
    ...ofNode('backup-failed', node),
    resource: 'cluster',
    subject: {},
    title: 'The last backup failed',
    evidence: 'No backup has succeeded since then.',
    action: 'Remove the cause, and run `odradek backup create`.',
    details: [{ label: 'Cause', value: cause, needs: needsOfCause(image) }],
  }
}

/** `ages` counts in intervals. A new controller has a minute to find a backup. */
export function* backupOverdue(node: number, ages: Series): Generator<Guarded<Finding>> {
  if (!(ages.latest >= 2 && ages.at(ages.lastMs - MINUTE_MS) >= 2)) return
  yield {
    ...ofNode('backup-overdue', node),
    resource: 'cluster',
    subject: {},
    title: 'The cluster has no recent backup',
    evidence: 'No backup has completed within twice `backup.interval.ms`.',
    action: 'Remove the cause that `odradek backup list` prints.',
  }
}

export function* nodeCrashing(
  node: number,
  crashesMs: readonly number[],
  nowMs: number,
): Generator<Guarded<Finding>> {
  if (crashesMs.filter((atMs) => Math.abs(nowMs - atMs) < HOUR_MS).length < CRASHES_KEPT) return
  yield {
    ...ofNode('node-crashing', node),
    title: `Node ${node} keeps crashing`,
    evidence: `Its last ${CRASHES_KEPT} starts within an hour each followed a crash.`,
    action: 'Read the end of its previous log, and check whether it ran out of memory.',
  }
}

/** One failure that removes a node from many ISRs is not flapping, and neither is a restart. */
export function isrFlapping(node: number): Guarded<Finding> {
  return {
    ...ofNode('isr-flapping', node),
    title: `Replicas on node ${node} keep falling out of sync`,
    evidence: `One of them has left its ISR at least ${DEPARTURES_KEPT} times in 10 minutes.`,
    action: `Check the disks, the CPU and the network of node ${node}.`,
  }
}

/** A node that leads only unused topics is expected to have no clients. */
export function* leaderWithoutClients(
  node: number,
  { unvisited, nodes }: TrafficFacts,
): Generator<Guarded<Finding>> {
  const topic = nodes.flatMap(({ usedTopics }) => usedTopics).find((one) => unvisited.has(one))
  if (topic === undefined || !nodes.some(({ hasClients }) => hasClients)) return
  yield {
    ...ofNode('leader-without-clients', node),
    title: `Clients may be unable to reach node ${node}`,
    evidence:
      `It has had no producer or consumer for over ${durationText(QUIET_MS)}, although it ` +
      'leads partitions of a topic that is in use, and other nodes serve clients.',
    action:
      "Run `odradek cluster verify` on a client's machine. If it fails, run `odradek node " +
      `drain\` on node ${node}, and check its advertised.listeners and the firewall.`,
    details: [{ label: 'Topic', value: topic, needs: [describeTopic(topic)] }],
  }
}

export function* descriptorSymptoms(
  node: number,
  { isOutOfFiles, hasRejectedClients }: Shortages,
  topClient: () => string,
): Generator<Symptom> {
  if (!isOutOfFiles && !hasRejectedClients) return
  yield {
    kind: 'file-descriptors-exhausted',
    resource: { node },
    graceMs: 0,
    explain: () => ({
      evidence: isOutOfFiles
        ? 'Opening a file failed with EMFILE; new connections and segments fail too.'
        : 'New connections are rejected because clients hold all descriptors that the logs ' +
          `do not need. The client with the most is ${topClient() || 'gone'}.`,
      action: 'Close surplus client connections, or raise the open file limit (LimitNOFILE).',
    }),
  }
}

export function* diskSymptoms(shortages: Shortages, paths: readonly string[]): Generator<Symptom> {
  const full = [...shortages.spaces].filter(([, space]) => isFull(space))
  for (const [directory, { freeBytes, sizeBytes }] of full) {
    yield diskFull(directory, `Only ${freeBytes} of ${sizeBytes} bytes are free.`)
  }
  if (full.length > 0 || !shortages.hasRejectedWrites) return
  const evidence =
    'Writes were rejected for lack of space, although the disk reports free space; check ' +
    'quotas and inodes.'
  yield diskFull(paths.join(','), evidence)
}

function diskFull(path: string, evidence: string): Symptom {
  const action = 'Enlarge the disk, shorten retention or delete topics.'
  return {
    kind: 'disk-full',
    resource: { path },
    graceMs: 0,
    explain: () => ({ evidence, action }),
  }
}
