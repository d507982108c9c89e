/** odradek backup create|list|restore|verify */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { bytesText, counted, durationText } from '../../../base/units.ts'
import type { BackupProgress, RestorePlan } from '../../../libraries/client/admin/backup-types.ts'
import {
  createBackup,
  listBackups,
  restoreBackup,
  verifyBackup,
} from '../../../libraries/client/admin/backups.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { topicOfWarning } from '../../../node/backup/catalog.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { type Format, isText, print, printResult, printRows, printStatus } from '../../output.ts'
import { splitSetting } from './split-setting.ts'

/** The interval between progress lines grows with the time that has passed. */
const REPORT_MS_MIN = 2000
const REPORT_MS_MAX = 30_000

interface RestoreOptions extends SharedOptions {
  readonly topic?: readonly string[]
  readonly as?: string
  readonly config?: readonly string[]
  readonly allowExpired?: boolean
  readonly allowOpen?: boolean
  readonly yes?: boolean
  readonly dryRun?: boolean
}

export function addBackupCommands(program: Command): void {
  const group = program.command('backup').description('Create, list, restore or verify backups')
  withSharedOptions(group.command('create'))
    .description('Copy all topics, group offsets and settings to the object store')
    .option('--full', 'Copy all records again, instead of extending the previous backup')
    .action((options: SharedOptions & { full?: boolean }) =>
      withCluster(options, (cluster, format) => create(cluster, format, options.full)),
    )
  withSharedOptions(group.command('list'))
    .description('List the backups in the object store, newest first')
    .action((options: SharedOptions) => withCluster(options, list))
  withSharedOptions(group.command('restore [id]'))
    .description(
      'Restore a backup (default: the newest) or single topics from it, with the original offsets',
    )
    .option(
      '--topic <name>',
      'Restore only this topic, with its settings and group offsets; can be repeated',
      (name: string, names: string[] = []) => [...names, name],
    )
    .option('--as <name>', 'Restore the one topic under this name')
    .option('-c, --config <key=value...>', 'Topic settings that replace those in the backup')
    .option('--allow-expired', 'Restore a topic even if retention will then delete some of it')
    .option('--allow-open', 'Restore topics of a secured cluster even if everybody can read them')
    .option('--yes', 'Do not ask for confirmation')
    .option('--dry-run', 'Show the plan and change nothing')
    .action((id: string | undefined, options: RestoreOptions) =>
      withCluster(options, (cluster, format) => restore(cluster, format, checked(id), options)),
    )
  withSharedOptions(group.command('verify [id]'))
    .description('Read every object of a backup and check it (default: the newest)')
    .action((id: string | undefined, options: SharedOptions) =>
      withCluster(options, (cluster, format) => verify(cluster, format, checked(id))),
    )
}

/** An unset shell variable must not select the newest backup. */
function checked(id: string | undefined): string | undefined {
  if (id === '') throw new UserError('the backup ID is empty', EXIT.usage)
  return id
}

const timeText = (ms: number) => `${new Date(ms).toISOString().slice(0, 19)}Z`

function progressPrinter(
  { clock }: Cluster,
  verb: string,
  untilSized?: string,
): (progress: BackupProgress) => void {
  const startedMs = clock.monotonicMs()
  let reportAtMs = startedMs
  return ({ doneBytes, totalBytes, obstacle }) => {
    const atMs = clock.monotonicMs()
    if (atMs < reportAtMs) return
    reportAtMs = atMs + Math.min(REPORT_MS_MAX, Math.max(REPORT_MS_MIN, (atMs - startedMs) / 10))
    const retrying = obstacle === null ? '' : `; retrying: ${obstacle}`
    const done = `${verb} ${bytesText(doneBytes)} of ${bytesText(totalBytes)}`
    printStatus(`${totalBytes === 0 ? (untilSized ?? done) : done}${retrying}`)
  }
}

async function create(cluster: Cluster, format: Format, full: boolean | undefined) {
  const onProgress = progressPrinter(cluster, 'uploaded')
  const backup = await createBackup(remoteRequests(cluster), { full, onProgress })
  for (const warning of backup.warnings) printStatus(`warning: ${warning}`)
  for (const { transactionalId, producerId, partitions } of backup.openTransactions) {
    printStatus(
      `warning: transaction ${transactionalId ?? `of producer ${producerId}`} was still open in ` +
        `${partitions.join(', ')}; a restore aborts it`,
    )
  }
  const { id, topicCount, groupCount, sizeBytes, uploadedBytes } = backup
  const contents = `${counted(topicCount, 'topic')}, ${counted(groupCount, 'group')}`
  const sizes = `${bytesText(sizeBytes)}, of which ${bytesText(uploadedBytes)} were uploaded`
  printResult(backup, format, `created backup ${id}: ${contents}, ${sizes}`)
  const lost = new Set(backup.warnings.map(topicOfWarning).filter(Boolean))
  if (lost.size === 0) return
  const advice = 'run `odradek cluster health` for the cause, and keep the earlier backups'
  throw new UserError(`backup ${id} lacks records of ${[...lost].join(', ')}; ${advice}`)
}

async function list(cluster: Cluster, format: Format): Promise<void> {
  const { backups, directory, isRunning, lastError } = await listBackups(remoteRequests(cluster))
  const nowMs = cluster.clock.nowMs()
  printRows(
    backups,
    [
      { title: 'ID', value: ({ id }) => id },
      { title: 'AGE', value: ({ createdMs }) => durationText(Math.max(0, nowMs - createdMs)) },
      { title: 'CREATED', value: ({ createdMs }) => timeText(createdMs), isWide: true },
      { title: 'TOPICS', value: ({ topicCount, error }) => (error ? 'corrupt' : topicCount) },
      { title: 'GROUPS', value: ({ groupCount }) => groupCount },
      { title: 'SIZE', value: ({ sizeBytes }) => bytesText(sizeBytes) },
      { title: 'UPLOADED', value: ({ uploadedBytes }) => bytesText(uploadedBytes) },
      {
        title: 'CLUSTER',
        value: ({ isOwn, clusterId }) => (isOwn ? '(this)' : clusterId),
      },
      { title: 'DIRECTORY', value: ({ directory }) => directory, isWide: true },
    ],
    format,
  )
  for (const { id, isComplete, error } of backups) {
    if (!isComplete && error === undefined) printStatus(`warning: backup ${id} is incomplete`)
  }
  if (backups.some(({ isOwn }) => !isOwn))
    printStatus(`this cluster uses the directory ${directory}`)
  if (isRunning) printStatus('a backup is in progress')
  if (lastError !== null) printStatus(`warning: the last backup failed: ${lastError}`)
}

async function restore(
  cluster: Cluster,
  format: Format,
  id: string | undefined,
  options: RestoreOptions,
): Promise<void> {
  const { topic: topics, as, config, allowExpired, allowOpen, yes, dryRun } = options
  const requests = remoteRequests(cluster)
  const choice = { topics, as, configs: Object.fromEntries((config ?? []).map(splitSetting)) }
  const plan = await restoreBackup(requests, { ...choice, id, dryRun: true })
  const { backup } = plan
  const others = entriesOf(plan)
  const origin = `${backup.clusterId}${backup.isOwn === false ? ' (not this cluster)' : ''}`
  printStatus(`backup ${backup.id} of cluster ${origin}, ${timeText(backup.createdMs)}`)
  if (isText(format)) printTopics(plan, format)
  else if (dryRun === true) printResult(plan, format, '')
  if (others.length > 0) printStatus(`also restoring ${others.join(', ')}`)
  for (const warning of plan.warnings) printStatus(`warning: ${warning}`)
  if (dryRun === true) return
  if (plan.openedTopics !== undefined && allowOpen !== true) {
    throw new UserError(
      `this cluster would let everybody read ${plan.openedTopics.join(', ')}, but the backup's ` +
        'cluster was secured. Secure this cluster first (docs/operate/security.md), or ' +
        'add --allow-open',
    )
  }
  if (plan.expiringTopics !== undefined && allowExpired !== true) {
    throw new UserError(
      `retention would delete restored records of ${plan.expiringTopics.join(', ')}. To accept ` +
        'that, add --allow-expired. To keep them, lift the limits, and set them again with ' +
        '`odradek topic alter` once you no longer need the old records. ' +
        `${topics ? 'Run' : 'First run'}: ${keepingCommands(plan, options).join(' && ')}`,
    )
  }
  const pending = plan.topics.filter(({ state }) => state === 'pending')
  const changes = [...(pending.length > 0 ? [counted(pending.length, 'topic')] : []), ...others]
  if (changes.length > 0) await ask(`restore ${changes.join(', ')}?`, yes === true)
  const isDone = changes.length === 0 && plan.topics.every(({ state }) => state === 'restored')
  if (isDone) return printResult(plan, format, 'nothing is left to restore from this backup')
  printStatus('if this command is interrupted, run it again to follow or resume the restore')
  const onProgress = progressPrinter(cluster, 'restored')
  const result = await restoreBackup(requests, {
    ...choice,
    id: backup.id,
    allowExpired,
    allowOpen,
    onProgress,
  })
  printResult(result, format, `restored ${counted(result.topics.length, 'topic')}`)
}

/** Returns the commands that lift the retention limits of the expiring topics. */
function keepingCommands(plan: RestorePlan, { topic, as, config = [], allowOpen }: RestoreOptions) {
  const unlimited = ['retention.ms=-1', 'retention.bytes=-1']
  const names = new Set(plan.expiringTopics)
  const expiring = plan.topics.filter(({ name }) => names.has(name))
  const alter = expiring
    .filter(({ state }) => state !== 'pending')
    .map(({ name }) => commandOf('odradek topic alter', [name], ['--config', ...unlimited]))
  const pending = expiring.flatMap(({ name, state }) => (state === 'pending' ? name : []))
  if (pending.length === 0) return alter
  const flags = [
    ...(topic ?? pending).flatMap((name) => ['--topic', name]),
    ...(as === undefined ? [] : ['--as', as]),
    ...(allowOpen ? ['--allow-open'] : []),
    '--config',
    ...config.filter((one) => !/^retention\.(ms|bytes)=/.test(one)),
    ...unlimited,
  ]
  return [...alter, commandOf('odradek backup restore', [plan.backup.id], flags)]
}

function entriesOf({ settingCount, aclCount, userCount, quotaCount }: RestorePlan): string[] {
  const counts = { setting: settingCount, ACL: aclCount, user: userCount, quota: quotaCount }
  return Object.entries(counts).flatMap(([noun, count]) => (count > 0 ? counted(count, noun) : []))
}

function printTopics({ topics }: RestorePlan, format: Format): void {
  printRows(
    topics,
    [
      { title: 'TOPIC', value: ({ name }) => name },
      { title: 'PARTITIONS', value: ({ partitions }) => partitions },
      { title: 'REPLICAS', value: ({ replicationFactor }) => replicationFactor },
      { title: 'SIZE', value: ({ sizeBytes }) => bytesText(sizeBytes) },
      { title: 'GROUPS', value: ({ groupCount }) => groupCount },
      { title: 'STATE', value: ({ state }) => state },
      { title: 'READERS', value: ({ readers = [] }) => readers.join(', ') },
    ],
    format,
  )
}

async function verify(cluster: Cluster, format: Format, id: string | undefined): Promise<void> {
  const onProgress = progressPrinter(cluster, 'verified', 'waiting for the object store')
  const result = await verifyBackup(remoteRequests(cluster), { id, onProgress })
  const { backup, verifiedBytes, problemCount, problems } = result
  const intact = `backup ${backup.id} is intact: ${bytesText(verifiedBytes)} verified`
  if (problemCount === 0 || !isText(format)) printResult(result, format, intact)
  else
    for (const one of problems)
      print(`${one.topic ? `${one.topic}-${one.partition}` : 'secrets'}: ${one.message}`)
  if (problemCount === 0) return
  const objectCount = problemCount - problems.filter(({ topic }) => topic === '').length
  if (objectCount === 0) throw new UserError(`backup ${backup.id} cannot be restored completely`)
  throw new UserError(
    `backup ${backup.id} has ${counted(objectCount, 'object')} that cannot be read. The ` +
      'leaders upload again what they still have; put the others back, or take a new backup',
  )
}
