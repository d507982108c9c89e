/** Generates `docs/reference/protocol.md`. Its tables of APIs come from the API registry. */
import type { Api } from '../../kafka/api/define.ts'
import { loginApis } from '../../kafka/api/login-apis.ts'
import { registry } from '../../kafka/api/registry.ts'
import type { Need, RequiredAcls } from '../../kafka/api/required-acls.ts'
import { telemetryApis } from '../../kafka/api/telemetry-apis.ts'

const COLUMNS = `| Key | API | Versions | Required ACLs |
| --- | --- | --- | --- |
`

const HEAD = `# Protocol

This page lists the Kafka APIs and versions that Odradek supports, the ACLs that each one requires,
and the cases in which Odradek deliberately behaves differently from Kafka.

It is generated from \`kafka/api/registry.ts\` by \`npm run docs:write\`.

## Supported APIs

Every node serves the following APIs on its client listeners. It reports the same list in its
ApiVersions response, so clients choose a supported version automatically. As in Kafka, a request
for any other API or version closes the connection. The exception is ApiVersions itself, which
returns UNSUPPORTED_VERSION so that the client can retry with an older version.

Where Odradek advertises more versions than it supports, so does Kafka, because some older clients
depend on that. "Required ACLs" lists each operation and resource type that a request can be checked
against when [authorization](../operate/authorization.md) is enabled.

${COLUMNS}`

const SASL = `
Listeners that [authenticate clients](../operate/security.md) also serve these APIs:

${COLUMNS}`

const TELEMETRY = `
A node that forwards [client metrics](../operate/monitor.md#client-metrics) also serves these APIs:

${COLUMNS}`

const TAIL = `
Six APIs have extensions in tagged fields from 10000, which other clients never receive.
DescribeCluster returns a node's [health findings](findings.md#health-findings).
ListPartitionReassignments and AlterPartitionReassignments plan and run a
[rebalance](../operate/resize.md#rebalance). DescribeUserScramCredentials returns a user's salts.
OffsetCommit and InitProducerId mark a reset or an abort for the
[timeline](findings.md#the-timeline).

Streams groups (KIP-1071) are not supported. UnregisterController is not served either, because a
controller has no registration apart from that of its node, which UnregisterBroker removes.

Unlike in Kafka, the replicas that a reassignment is adding do not raise the minimum ISR, so a
partition with one replica accepts acks=all while it moves.

## Automatic topic creation

When a Metadata request creates a topic, Kafka returns UNKNOWN_TOPIC_OR_PARTITION and creates it in
the background. Odradek waits for the topic and returns its partitions. KafkaJS can therefore
subscribe to a new topic here, while its \`subscribe()\` can fail on Kafka.

## Closing a fetch session

A Java consumer that closes sends a last Fetch request to end its fetch session. Kafka reads it only
after it has responded to the previous Fetch, so \`close()\` takes up to \`fetch.max.wait.ms\`.
Odradek reads it immediately and ends the waiting Fetch with INVALID_FETCH_SESSION_EPOCH.

## Where Kafka would lose records

Odradek responds as Kafka 4.4 does, except as described above, in
[share groups](../build/share-groups.md#differences-from-kafka), and in the following cases. In
each of them, Kafka can delete the last or second-to-last complete replica of a partition, or lose
track of stored data.

**Completing a reassignment.** Kafka completes a reassignment when all added replicas are in sync.
It waits for all target replicas only if the replication factor decreases. Whenever a reassignment
removes a replica, Odradek waits until all target replicas are in sync and their nodes are running.
ListPartitionReassignments lists the reassignment until then, and \`odradek partition moves\` shows
what it is waiting for.

**Cancelling a reassignment.** When AlterPartitionReassignments sets \`replicas\` to null, Kafka
removes the added replicas immediately. Odradek does the same if all original replicas are in sync,
or if at least \`min.insync.replicas\` of them are and the added replicas are not. Otherwise, it
keeps the added replicas until all original replicas are in sync.

**Cancelling when no original replica has all records.** Both return INVALID_REPLICA_ASSIGNMENT,
unless \`unclean.leader.election.enable\` is set. With that setting, Kafka immediately elects an
original replica and loses the records that it lacks. Odradek lets the original replicas catch up
first.

**Unclean elections during a reassignment.** With \`unclean.leader.election.enable\`, Kafka may
elect any replica. Odradek elects a replica that is still being added only if an ElectLeaders
request asks for an unclean election.

**Replacing a reassignment with another.** If both add the same replica, Kafka drops it from
\`addingReplicas\` in ListPartitionReassignments even though it may not be in sync. Odradek lists it
there until it is in sync.

**Adding partitions to a coordinator topic.** Kafka allows CreatePartitions on
\`__consumer_offsets\` and the other coordinator topics. Most groups then map to a different
partition and lose their committed offsets. Odradek returns INVALID_PARTITIONS.

**Topic names that differ only in case.** Kafka allows them even on a case-insensitive file system,
such as the default on macOS and Windows, where the two topics share directories. On such a file
system, Odradek returns INVALID_TOPIC_EXCEPTION.
`

const range = ([first, last]: readonly [number, number]) =>
  first === last ? String(first) : `${first} to ${last}`

export function protocolPage(): string {
  return (
    HEAD + rowsOf(registry) + SASL + rowsOf(loginApis) + TELEMETRY + rowsOf(telemetryApis) + TAIL
  )
}

function rowsOf(apis: readonly Api[]): string {
  const rows = apis.map(({ key, name, versions, advertised, requiredAcls }) => {
    const wider = range(advertised) === range(versions) ? '' : ` (advertises ${range(advertised)})`
    return `| ${[key, name, range(versions) + wider, describeAcls(requiredAcls)].join(' | ')} |\n`
  })
  return rows.join('')
}

function describeAcls(requiredAcls: RequiredAcls): string {
  if (requiredAcls === 'anybody') return 'none'
  if (requiredAcls === 'nodes') return 'inter-broker only'
  const { whole = [], parts = [], within = [] } = requiredAcls
  const needs: readonly Pick<Need<never>, 'to' | 'on' | 'or'>[] = [
    ...whole,
    ...parts.flatMap((part) => part.needs),
    ...within,
  ]
  const words = needs
    .flatMap(({ to, on, or = [] }) => [{ to, on }, ...or])
    .map(({ to, on }) => `${to} ${on}`)
  return [...new Set(words)].join(', ')
}
