/** odradek mirror create|status|promote|back|delete */
import { type Command, Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { bytesText, counted } from '../../base/units.ts'
import {
  lagOf,
  type MirrorSource,
  type MirrorStatus,
  problemOf,
  summaryOf,
} from '../../base/wire/messages/mirror.ts'
import { changeMirror, lookUpTopics, mirrorStatus } from '../../libraries/client/admin/mirror.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { withRegistry } from '../client/registry.ts'
import { addressesOf, EXIT, withCluster, withSharedOptions } from '../client/session.ts'
import { bytesPerSecond } from '../commands/placement/rebalance.ts'
import { leaveImportMode, planImport } from '../commands/topics/schema-import.ts'
import { ask } from '../confirm.ts'
import { type Format, printResult, printRows, printStatus } from '../output.ts'
import { type BackOptions, back } from './back.ts'
import { applyCopy, changesOf, planCopy, printPlan, warnOfUncopied } from './copy-plan.ts'
import { awaitsPromotion, type PromoteOptions, promote, reportProblems } from './promote.ts'
import { limitsOf, POLL_MS, progressPrinter } from './quiet.ts'
import {
  expectStatus,
  listed,
  movedBack,
  nodeSecurityOf,
  ownRegistryOf,
  patientRequests,
  type SourceOptions,
  withRegistries,
  withSides,
} from './sides.ts'

const START_LIMIT_MS = 60_000
const NEW_SOURCE: MirrorSource = {
  clusterId: '',
  bootstrap: [],
  throttleRate: -1,
  include: [],
  exclude: [],
  configFile: '',
  sourceRegistry: '',
  registry: '',
}

interface CreateOptions extends SourceOptions {
  readonly topics?: readonly string[]
  readonly exclude?: readonly string[]
  readonly throttle?: string
  readonly dryRun?: boolean
}

/** An unset shell variable must not select all topics. */
function patterns(text: string, earlier: string[] = []): string[] {
  const given = text.split(',').map((pattern) => pattern.trim())
  const invalid = given.find((pattern) => !/^[\w.*-]+$/.test(pattern))
  if (invalid === undefined) return [...earlier, ...given]
  throw new UserError(`'${invalid}' is not a topic name, or a pattern such as orders-*`, EXIT.usage)
}

export function addMirrorCommands(program: Command): void {
  const group = program
    .command('mirror')
    .description('Move in from Kafka or another cluster with the same offsets, and back')
  const command = (name: string, description: string) =>
    withSharedOptions(group.command(name))
      .description(description)
      .option('--yes', 'Do not ask for confirmation')
  const registry = () =>
    new Option('--registry <urls>', "URLs of this cluster's schema registry").env(
      'SCHEMA_REGISTRY_URL',
    )
  const withSource = (name: string, description: string) =>
    command(name, description)
      .option('--source-config <file>', "Properties file with the source's TLS and SASL settings")
      .option('--source-registry <urls>', "URLs of the source's schema registry")
      .addOption(registry())
  const withWait = (name: string, description: string) =>
    withSource(name, description)
      .option('--quiet-for <duration>', 'How long no record may have been written', '10s')
      .option('--wait <duration>', 'How long to wait for the applications to stop', '60s')

  withSource('create <source>', 'Start copying the cluster at HOST:PORT, or update the mirror')
    .option('--topics <patterns>', 'Copy only these topics, such as orders,billing-*', patterns)
    .option('--exclude <patterns>', 'Do not copy these topics', patterns)
    .option('--throttle <rate>', 'Bytes per second that each node may copy, such as 50MB, or none')
    .option('--dry-run', 'Show the plan and change nothing')
    .action((source: string, options: CreateOptions) =>
      withCluster(options, (cluster, format) => create(cluster, format, source, options)),
    )
  command(
    'status',
    'Show the lag and the stopped partitions; exit code 7 if any has a problem',
  ).action((options: SourceOptions) => withCluster(options, status))
  withWait('promote', 'Finish the copy, bring over the positions of groups, and accept writes')
    .option('--topics <patterns>', 'Promote only these topics', patterns)
    .action((options: PromoteOptions) =>
      withCluster(options, (cluster, format) => promote(cluster, format, options)),
    )
  withWait('back', 'Write the records and positions since the promotion to the source')
    .option('--exclude <patterns>', 'Leave out these topics', patterns)
    .option('--renumber', 'Let offsets change where transactions or compaction left gaps')
    .option('--dry-run', 'Show the plan and change nothing')
    .action((options: BackOptions) =>
      withCluster(options, async (cluster, format) => {
        limitsOf(options)
        const mirror = await expectStatus(remoteRequests(cluster))
        await withSides(cluster, mirror.source, options, (it) => back(it, mirror, format, options))
      }),
    )
  command('delete', 'Forget the source, and delete the topics that have not been promoted')
    .addOption(registry())
    .action((options: SourceOptions) =>
      withCluster(options, (cluster, format) => remove(cluster, format, options)),
    )
}

async function create(cluster: Cluster, format: Format, address: string, options: CreateOptions) {
  const requests = remoteRequests(cluster)
  const bootstrap = addressesOf(address, 'the source')
  const rate = options.throttle === undefined ? undefined : bytesPerSecond(options.throttle)
  const old = await mirrorStatus(requests)
  if (old?.back !== undefined) throw movedBack()
  const stored = old?.source ?? NEW_SOURCE
  const { topics: include = stored.include, exclude = stored.exclude } = options
  const throttleRate = rate === Number.MAX_SAFE_INTEGER ? -1 : (rate ?? stored.throttleRate)
  const wanted = { ...stored, bootstrap, include, exclude, throttleRate }
  await withSides(cluster, wanted, options, async (sides) => {
    const { definition } = sides
    const security = nodeSecurityOf(definition.configFile)
    const plan = await planCopy(sides, old)
    if (security.login?.mechanism === 'OAUTHBEARER' && 'token' in security.login.source) {
      plan.warnings.push('the nodes get the present token; repeat this command before it expires')
    }
    const schemas = await withRegistries(sides, planImport)
    const changes = [...changesOf(plan), ...(schemas?.addsSchemas ? ['the schemas'] : [])]
    printStatus(`source: cluster ${definition.clusterId} at ${bootstrap}`)
    printPlan(plan, format)
    printStatus(`to copy now: ${changes.join(', ') || 'nothing new'}`)
    printStatus(`to copy at the promotion: the positions of ${counted(plan.groupCount, 'group')}`)
    if (options.dryRun) return printResult(plan, format, 'nothing was changed')
    if (old === null || changes.length > 0) {
      await ask(`start copying from ${bootstrap}?`, options.yes === true)
    }
    const fields = { sources: [definition], security: Buffer.from(JSON.stringify(security)) }
    const mirrorId = await changeMirror(requests, 'connect', fields)
    // Nothing would end the import mode if all topics have been promoted already.
    const isCopying = plan.topics.length > 0 || old?.topics.some(awaitsPromotion) !== false
    await schemas?.apply(isCopying)
    await applyCopy(sides, mirrorId, plan)
    const mirror = await untilCopying(cluster)
    const count = counted(mirror.topics.filter(awaitsPromotion).length, 'topic')
    printResult(plan, format, `copying ${count}; follow it with \`odradek mirror status\``)
    reportProblems(mirror)
  })
}

async function untilCopying(cluster: Cluster): Promise<MirrorStatus> {
  const deadlineMs = cluster.clock.monotonicMs() + START_LIMIT_MS
  const report = progressPrinter(cluster.clock)
  for (;;) {
    await cluster.pause(POLL_MS)
    const mirror = await expectStatus(patientRequests(cluster))
    const starting = mirror.topics.flatMap(({ name, partitions }) =>
      partitions.flatMap((one) => (one.state === 'starting' ? `${name}-${one.partition}` : [])),
    )
    if (starting.length === 0) return mirror
    report(`starting ${counted(starting.length, 'partition')}`)
    if (cluster.clock.monotonicMs() < deadlineMs) continue
    const message = `the mirror exists, but has not begun to copy ${listed(starting)}`
    throw new UserError(`${message}; see \`odradek mirror status\``, EXIT.timeout)
  }
}

async function status(cluster: Cluster, format: Format): Promise<void> {
  const mirror = await expectStatus(remoteRequests(cluster), true)
  const { source, back, sourceError } = mirror
  const rate = source.throttleRate > 0 ? `, at most ${bytesText(source.throttleRate)}/s a node` : ''
  printStatus(`source: cluster ${source.clusterId} at ${source.bootstrap}${rate}`)
  if (format === 'text') {
    printRows(
      mirror.topics.map((topic) => summaryOf(mirror, topic)),
      [
        { title: 'TOPIC', value: ({ name }) => name },
        { title: 'PARTITIONS', value: ({ partitionCount }) => partitionCount },
        { title: 'STATE', value: ({ state }) => state },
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
        problem: problemOf(mirror, one) ?? null,
      })),
    )
    printRows(
      rows,
      [
        { title: 'TOPIC', value: ({ topic }) => topic },
        { title: 'PARTITION', value: ({ partition }) => partition },
        { title: 'STATE', value: ({ state }) => state },
        { title: 'COPIED', value: ({ copiedOffset }) => copiedOffset ?? '?' },
        { title: 'SOURCE END', value: ({ sourceEndOffset }) => sourceEndOffset ?? '?' },
        { title: 'LAG', value: ({ lag }) => lag ?? '?' },
      ],
      format,
    )
  }
  if (back?.isDone) printStatus('the topics have been moved back to the source')
  else if (back) printStatus('warning: `odradek mirror back` has begun, but has not finished')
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

async function remove(cluster: Cluster, format: Format, options: SourceOptions): Promise<void> {
  const requests = remoteRequests(cluster)
  const mirror = await mirrorStatus(requests)
  if (mirror === null) return printResult({ topics: [] }, format, 'this cluster has no mirror')
  const topics = mirror.topics.flatMap((topic) => (awaitsPromotion(topic) ? topic.name : []))
  const question =
    topics.length > 0
      ? `delete the mirror and its copies of ${listed(topics)}?`
      : 'delete the mirror, after which `odradek mirror back` is not possible?'
  await ask(question, options.yes === true)
  try {
    const registry = ownRegistryOf(mirror.source, options)
    if (registry !== undefined) await withRegistry(registry, leaveImportMode)
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    printStatus(`warning: the schema registry may still be in import mode: ${error.message}`)
  }
  await changeMirror(requests, 'delete', { mirrorId: mirror.id })
  printResult({ topics }, format, `deleted the mirror and ${counted(topics.length, 'topic')}`)
}
