/** odradek streams: manages applications built with odradek/streams. */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { GROUP_ID_NOT_FOUND } from '../../../base/wire/errors.ts'
import { deleteGroup, describeGroup, groupsOfNode } from '../../../libraries/client/admin/groups.ts'
import { groupLag } from '../../../libraries/client/admin/lag.ts'
import { applyWholeReset } from '../../../libraries/client/admin/offsets.ts'
import { once, remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { rebuildAdvice, verdictOrUnknown } from '../../../libraries/client/admin/stream-rebuild.ts'
import { TOPOLOGY_SUFFIX } from '../../../libraries/client/admin/stream-topics.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { hasCode } from '../../../libraries/client/errors.ts'
import { fromEachNode } from '../../client/each-node.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { type Format, print, printRows, printStatus } from '../../output.ts'
import { removeTopics } from '../topics/remove-topics.ts'
import { checkCanRebuild, obstaclesOf, planResume } from './streams-state.ts'
import { likelyTopics, provenTopics, topicsOf } from './streams-topics.ts'

interface Found {
  readonly state: string
  readonly processes: readonly { readonly clientId: string; readonly clientHost: string }[]
}

export function addStreamsCommands(program: Command): void {
  const streams = program
    .command('streams')
    .description('Inspect, reset or delete stream processing applications (odradek/streams)')
  withSharedOptions(
    streams
      .command('list')
      .description('List applications that have changelog or repartition topics'),
  ).action((options: SharedOptions) => withCluster(options, list))
  withSharedOptions(
    streams
      .command('describe <app>')
      .description(
        'Show the state, processes, input topics and changelog topics of an application',
      ),
  ).action((app: string, options: SharedOptions) =>
    withCluster(options, (cluster, format) => describe(cluster, app, format)),
  )
  withSharedOptions(
    streams.command('lag <app>').description('Show the lag of an application for each input topic'),
  ).action((app: string, options: SharedOptions) =>
    withCluster(options, (cluster, format) => lag(cluster, app, format)),
  )
  withSharedOptions(
    streams
      .command('reset <app>')
      .description(
        'Delete the offsets and the state of a stopped application whose input can rebuild them, ' +
          'so that it starts from scratch',
      ),
  )
    .option('--yes', 'Do not ask for confirmation')
    .action((app: string, options: SharedOptions & { yes?: boolean }) =>
      withCluster(options, (cluster) => remove(cluster, app, 'reset', options.yes === true)),
    )
  withSharedOptions(
    streams
      .command('delete <app>')
      .description('Delete the offsets and the state of a stopped application for good'),
  )
    .option('--yes', 'Do not ask for confirmation')
    .action((app: string, options: SharedOptions & { yes?: boolean }) =>
      withCluster(options, (cluster) => remove(cluster, app, 'delete', options.yes === true)),
    )
  withSharedOptions(
    streams
      .command('resume <app>')
      .description('Restore the expired, deleted or moved offsets of a stopped application'),
  ).action((app: string, options: SharedOptions) =>
    withCluster(options, (cluster) => resume(cluster, app)),
  )
}

async function list(cluster: Cluster, format: Format): Promise<void> {
  const groups = await groupsOf(cluster)
  const owners = (await likelyTopics(cluster, groups.rows)).map(({ app }) => app)
  const apps = groups.rows.filter((group) => owners.includes(group)).sort()
  const rows = await Promise.all(
    apps.map(async (app) => {
      const { state, processes } = await find(cluster, app)
      const topics = owners.filter((owner) => owner === app).length
      return { app, state, processes: processes.length, topics }
    }),
  )
  printRows(
    rows,
    [
      { title: 'APP', value: (row) => row.app },
      { title: 'STATE', value: (row) => row.state },
      { title: 'PROCESSES', value: (row) => row.processes },
      { title: 'INTERNAL TOPICS', value: (row) => row.topics },
    ],
    format,
  )
  groups.expectAll()
}

async function describe(cluster: Cluster, app: string, format: Format): Promise<void> {
  const { state, processes } = await find(cluster, app)
  const own = await topicsOf(cluster, app, await allGroups(cluster))
  const topics = own.map(({ name, partitions }) => ({ name, partitions }))
  const reads = await lagOf(cluster, app)
  const isStored = own.some(({ name, isOnline }) => isOnline && name === app + TOPOLOGY_SUFFIX)
  const input = isStored ? await verdictOrUnknown(once(remoteRequests(cluster)), app) : undefined
  const isStopped = isStored && processes.length === 0 && own.every(({ isOnline }) => isOnline)
  const obstacles = isStopped ? await obstaclesOf(cluster, app) : undefined
  if (format === 'json' || format === 'ndjson') {
    print(JSON.stringify({ app, state, processes, topics, reads, input, obstacles }, null, 2))
    return
  }
  printStatus(`application ${app}  state ${state}  processes ${processes.length}`)
  const rows = [
    ...reads.map(({ topic, partitions, waiting }) => {
      return { topic, use: 'reads', partitions, waiting: String(waiting) }
    }),
    ...topics
      .filter(({ name }) => name.endsWith('-changelog'))
      .map(({ name, partitions }) => ({ topic: name, use: 'keeps', partitions, waiting: '-' })),
  ]
  printRows(
    rows,
    [
      { title: 'TOPIC', value: (row) => row.topic },
      { title: 'TYPE', value: (row) => row.use },
      { title: 'PARTITIONS', value: (row) => row.partitions },
      { title: 'LAG', value: (row) => row.waiting },
    ],
    format,
  )
  for (const text of obstacles ?? []) printStatus(`${app} cannot start: ${text}`)
  if (input?.is === 'complete') printStatus(`The input can rebuild the state of ${app}`)
  else if (input !== undefined) printStatus(rebuildAdvice(app, input))
}

async function lag(cluster: Cluster, app: string, format: Format): Promise<void> {
  await find(cluster, app)
  printRows(
    await lagOf(cluster, app),
    [
      { title: 'TOPIC', value: (row) => row.topic },
      { title: 'PARTITIONS', value: (row) => row.partitions },
      { title: 'LAG', value: (row) => row.waiting },
    ],
    format,
  )
}

async function resume(cluster: Cluster, app: string): Promise<void> {
  const steps = await planResume(cluster, app)
  const group = { name: app, isShare: false }
  if (steps.length > 0) await applyWholeReset(remoteRequests(cluster), group, steps)
  printStatus(`the offsets of ${app} match its state; restored: ${steps.length}`)
}

async function remove(
  cluster: Cluster,
  app: string,
  verb: 'reset' | 'delete',
  isConfirmed: boolean,
): Promise<void> {
  const topics = await provenTopics(cluster, app, await allGroups(cluster))
  const found = await find(cluster, app, topics.length > 0)
  if (found.processes.length > 0) {
    const processes = found.processes.map(({ clientHost }) => clientHost).join(', ')
    throw new UserError(`application ${app} is running (${processes}); stop it and try again`)
  }
  if (verb === 'reset') await checkCanRebuild(cluster, app, topics)
  const what = ['the committed offsets', ...topics].join(', ')
  await ask(`${verb} application ${app} by deleting ${what}?`, isConfirmed)
  // An interrupted earlier reset may have deleted the group already.
  await deleteGroup(remoteRequests(cluster), app).catch(unlessMissing)
  // The topology goes only after the topics that it names, so that a reset can be repeated.
  for (const topic of topics) await removeTopics(cluster, [topic])
  printStatus(
    verb === 'reset'
      ? `reset application ${app}; it will start from scratch`
      : `deleted application ${app}`,
  )
}

/** Describes an application's group. With `isKnown` (it has topics), the group may be missing. */
async function find(cluster: Cluster, app: string, isKnown = false): Promise<Found> {
  const group = await describeGroup(remoteRequests(cluster), app).catch(unlessMissing)
  if (group === undefined && !isKnown) {
    throw new UserError(`application ${app} does not exist`, EXIT.notFound)
  }
  const processes = [...(group?.members ?? [])].map(({ clientId, clientHost }) => {
    return { clientId, clientHost }
  })
  return { state: group?.state ?? 'Dead', processes }
}

function unlessMissing(error: unknown): undefined {
  if (hasCode(error, [GROUP_ID_NOT_FOUND])) return undefined
  throw error
}

/** Returns an application's lag for each topic. */
async function lagOf(cluster: Cluster, app: string) {
  const byTopic = new Map<string, { topic: string; partitions: number; waiting: number }>()
  for (const { topic, lag: waiting } of await groupLag(cluster, app, [])) {
    const row = byTopic.get(topic) ?? { topic, partitions: 0, waiting: 0 }
    row.partitions++
    row.waiting += waiting
    byTopic.set(topic, row)
  }
  return [...byTopic.values()]
}

function groupsOf(cluster: Cluster) {
  return fromEachNode(cluster, 'groups', async (node) => {
    return (await groupsOfNode(remoteRequests(cluster), node)).map(({ listing }) => listing.name)
  })
}

async function allGroups(cluster: Cluster): Promise<readonly string[]> {
  const groups = await groupsOf(cluster)
  groups.expectAll()
  return groups.rows
}
