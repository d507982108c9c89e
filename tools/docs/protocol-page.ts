/** The page of what is served of Kafka's protocol; its list is made from the registry of APIs. */
import type { Api } from '../../kafka/api/define.ts'
import { loginApis } from '../../kafka/api/login-apis.ts'
import { registry } from '../../kafka/api/registry.ts'
import type { Need, RequiredAcls } from '../../kafka/api/required-acls.ts'

const HEAD = `# Protocol

This page is generated from \`kafka/api/registry.ts\`: after a change there, run
\`npm run build && node dist/tools/docs/write.js\`.

Each node answers these requests of Kafka's protocol on its listeners for clients, and no others: ApiVersions tells clients
exactly this list, so a client does not use what is not here. A request with a version outside of the range is refused as Kafka
refuses it. "Flexible" is the first version with tagged fields (KIP-482). Where ApiVersions says something else than is
served, as Kafka does for the sake of old clients, the column "Told" has it. "RequiredAcls" are those that count for a request where ACLs are
checked ([security](security.md#authorization)).

| Key | API | Versions | Flexible since | Told | RequiredAcls |
| --- | --- | --- | --- | --- | --- |
`

const LOGIN = `
Listeners where clients log in ([security](security.md)) have these too:

| Key | API | Versions | Flexible since | Told | RequiredAcls |
| --- | --- | --- | --- | --- | --- |
`

const TAIL = `
DescribeCluster has one extension, in tagged fields 10000 and 10001: \`odradek cluster health\` uses it to ask a node for its
[health findings](operating.md#health-findings). Other clients never receive it.
## Where Kafka would lose records

Answers are Kafka's, but for what follows: there Kafka drops copies that may be the only whole ones, or the last but one, or loses sight of
what is stored.

| What | Kafka 4.3 | Here |
| --- | --- | --- |
| AlterPartitionReassignments is done | when all that are added are in sync, and all that are wanted if there will be fewer than before | when all that are wanted are in sync and their nodes run, if any replica is to go. ListPartitionReassignments has the move until then |
| A cancel (\`replicas\` is null) | what was added goes at once | so too, where the replicas before are in sync, or \`min.insync.replicas\` of them are and what was added is not. Else the added ones go when all of those before are in sync |
| A cancel when none of the replicas before has everything | INVALID_REPLICA_ASSIGNMENT; with \`unclean.leader.election.enable\` one of them leads at once, and the rest is lost | the same error; with that setting they catch up first |
| \`unclean.leader.election.enable\` while a move is under way | any replica may lead | one that the move is still adding leads only if ElectLeaders asks for an unclean election |
| CreatePartitions for \`__consumer_offsets\` and other topics of coordinators | allowed: most groups are then looked for in another partition, and begin anew | INVALID_PARTITIONS |
| CreateTopics with a name that differs from another topic's in letter case only | allowed, also where the disk does not tell the folders apart (a Mac's, Windows') | there INVALID_TOPIC_EXCEPTION |
| ListPartitionReassignments after a second move | a replica that both moves add is not among \`addingReplicas\` any more, though it may not be in sync | it is among them until it is |

\`odradek partition moves\` says what each move waits for.
`

const range = ([first, last]: readonly [number, number]) =>
  first === last ? String(first) : `${first} to ${last}`

export function protocolPage(): string {
  return HEAD + rowsOf(registry) + LOGIN + rowsOf(loginApis) + TAIL
}

function rowsOf(apis: readonly Api[]): string {
  const rows = apis.map(({ key, name, versions, advertised, flexibleSince, requiredAcls }) => {
    const told = range(advertised) === range(versions) ? '' : range(advertised)
    return `| ${key} | ${name} | ${range(versions)} | ${flexibleSince ?? ''} | ${told} | ${wordsOf(requiredAcls)} |\n`
  })
  return rows.join('')
}

function wordsOf(requiredAcls: RequiredAcls): string {
  if (requiredAcls === 'anybody') return 'none'
  if (requiredAcls === 'nodes') return 'for nodes alone'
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
