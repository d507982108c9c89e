/**
 * Sends the same requests to Apache Kafka and an Odradek node, for every API and version, and
 * compares the responses field by field.
 */

import { AUTHORIZER } from '../../../kafka/config/security.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { prepareKafkaLibs } from '../../rig/toolchains.ts'
import { print } from '../report.ts'
import { rights } from './authorization.ts'
import { type Difference, differences } from './compare.ts'
import { alteringConfigs, describingCluster, describingConfigs } from './configs.ts'
import { consumerGroups } from './consumer-groups.ts'
import { sendingFrames } from './frames.ts'
import {
  committing,
  describingGroups,
  findingCoordinators,
  joiningGroups,
  leavingGroups,
  living,
} from './groups.ts'
import { KNOWN, type Known, knownOf } from './known.ts'
import { movingReplicas } from './log-directories.ts'
import { quotas } from './quotas.ts'
import { deletingRecords, fetching, findingOffsets, producing, recreatedTopics } from './records.ts'
import { Side } from './side.ts'
import {
  creatingTopics,
  deletingTopics,
  describingPartitions,
  describingTopics,
  growingTopics,
} from './topics.ts'
import { transactions } from './transactions.ts'

const READY_LIMIT_MS = 3 * 60_000

type Scenarios = Readonly<Record<string, (side: Side) => Promise<void>>>

/** Each scenario sends the same requests to both brokers, and uses its own topics and groups. */
const OPEN: Scenarios = {
  // This runs first, while there are no other topics to list.
  'describing topics': describingTopics,
  'describing partitions': describingPartitions,
  'joining groups': joiningGroups,
  'members of groups': living,
  'leaving groups': leavingGroups,
  'groups and offsets': committing,
  'describing groups': describingGroups,
  'creating topics': creatingTopics,
  'deleting topics': deletingTopics,
  'growing topics': growingTopics,
  'describing the cluster': describingCluster,
  'sending frames': sendingFrames,
  'describing configs': describingConfigs,
  'altering configs': alteringConfigs,
  'limiting clients': quotas,
  'producing records': producing,
  'fetching records': fetching,
  'remaking topics': recreatedTopics,
  'finding offsets': findingOffsets,
  'deleting records': deletingRecords,
  'consumer protocol': consumerGroups,
  'moving replicas': movingReplicas,
  // This runs last, because Kafka creates its transaction and share group topics, each with 50
  // partitions.
  'finding coordinators': findingCoordinators,
  transactions,
}

/** Scenarios that run on separate servers with authorization enabled. */
const AUTHORIZED: Scenarios = { rights }
const GUARD = {
  'authorizer.class.name': AUTHORIZER,
  'allow.everyone.if.no.acl.found': 'true',
}

async function start(
  peer: 'kafka' | 'odradek',
  kafkaLibs: string,
  properties: Readonly<Record<string, string>>,
): Promise<ServerGroup> {
  return await ServerGroup.start({
    count: 1,
    peer,
    kafkaLibs,
    readyTimeoutMs: READY_LIMIT_MS,
    properties: {
      'group.initial.rebalance.delay.ms': '0',
      // Otherwise, the epochs of a consumer group depend on the time between heartbeats.
      'group.consumer.assignment.interval.ms': '0',
      // Kafka stalls for minutes while it creates the default 50 partitions.
      'offsets.topic.num.partitions': '1',
      'transaction.state.log.num.partitions': '1',
      'share.coordinator.state.topic.num.partitions': '1',
      'auto.create.topics.enable': 'true',
      ...properties,
    },
  })
}

/** Runs the scenarios whose names contain `filter`, and returns the exit code. */
export async function runDifferential(filter: string | undefined): Promise<number> {
  const first = await compareSides(OPEN, {}, filter)
  const second = await compareSides(AUTHORIZED, GUARD, filter)
  const found = [...first.found, ...second.found]
  const unwanted = report(found, filter === undefined)
  const requestCount = first.requestCount + second.requestCount
  print(`${requestCount - unwanted} passed, ${unwanted} failed, 0 skipped`)
  return unwanted === 0 ? 0 : 1
}

async function compareSides(
  all: Scenarios,
  properties: Readonly<Record<string, string>>,
  filter = '',
): Promise<{ readonly requestCount: number; readonly found: readonly Difference[] }> {
  const scenarios = Object.entries(all).filter(([name]) => name.includes(filter))
  if (scenarios.length === 0) return { requestCount: 0, found: [] }
  const kafkaLibs = await prepareKafkaLibs()
  const groups = await Promise.all([
    start('kafka', kafkaLibs, properties),
    start('odradek', kafkaLibs, properties),
  ])
  const [kafka, ours] = groups.map((group, at) => {
    return new Side(['Kafka', 'Odradek'][at]!, group.nodes[0]!.ports.kafka)
  }) as [Side, Side]
  try {
    for (const [name, scenario] of scenarios) {
      await Promise.all(
        [kafka, ours].map(async (side) => {
          side.begin(name)
          await scenario(side)
        }),
      )
      print(
        `ran ${name}: ${kafka.transcript.size} requests after ${Math.round(performance.now())} ms`,
      )
    }
  } finally {
    kafka.close()
    ours.close()
    await Promise.all(groups.map((group) => group.stop()))
  }
  const found = differences(kafka, ours)
  const isWanted = found.every((difference) => knownOf(difference) !== undefined)
  if (isWanted) await Promise.all(groups.map((group) => group.remove()))
  else for (const group of groups) print(`node log: ${group.nodes[0]!.logFile}`)
  return { requestCount: kafka.transcript.size, found }
}

/** Prints the differences, and returns the number of unexpected ones. */
function report(found: readonly Difference[], isWhole: boolean): number {
  const seen = new Map<Known, number>()
  const unwanted: Difference[] = []
  for (const difference of found) {
    const known = knownOf(difference)
    if (known === undefined) unwanted.push(difference)
    else seen.set(known, (seen.get(known) ?? 0) + 1)
  }
  for (const { request, path, kafka: theirs, ours: mine, versions } of unwanted) {
    print(`DIFFERS ${request} v${versions.join(',')}`)
    print(`  ${path}: Kafka ${theirs}, we ${mine}`)
  }
  for (const [{ reason }, count] of seen) print(`wanted: ${count} for ${reason}`)
  const gone = isWhole ? KNOWN.filter((known) => !seen.has(known)) : []
  for (const { reason } of gone) print(`DIFFERS no longer: ${reason}`)
  return unwanted.length + gone.length
}
