/** odradek apply: makes a cluster match a file (docs/operate/cluster-file.md). */
import { readFileSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { realRandom } from '../../base/real/random.ts'
import { decodeText } from '../../base/text.ts'
import { counted } from '../../base/units.ts'
import type { ClusterFile } from '../../kafka/cluster-file/cluster-file.ts'
import { execute, validate } from '../../kafka/cluster-file/execute.ts'
import { fileOf } from '../../kafka/cluster-file/export.ts'
import { parseClusterFile } from '../../kafka/cluster-file/parse.ts'
import { changeCount, planOf } from '../../kafka/cluster-file/plan.ts'
import { readState } from '../../kafka/cluster-file/state.ts'
import { knowsQueues } from '../../libraries/client/admin/queue-settings.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { setPassword } from '../../libraries/client/admin/users.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../client/session.ts'
import { OPEN_WARNING } from '../commands/security/user.ts'
import { ask } from '../confirm.ts'
import { type Format, isText, print, printResult, printStatus, yamlOf } from '../output.ts'
import { onFile } from '../private-files.ts'
import { deletionsOf, otherLines, planLines } from './plan-text.ts'
import { clientFileOf, expectReplaceable, issuePassword, librdkafkaSettings } from './user-files.ts'

interface ApplyOptions extends SharedOptions {
  readonly dryRun?: boolean
  readonly yes?: boolean
  readonly prune?: boolean
  readonly allowDeletion?: boolean
  readonly dir: string
  readonly export?: boolean
  readonly librdkafka?: string
}

const LISTENER_WARNING =
  'warning: this command does not use SASL, so set bootstrap.servers and security.protocol in ' +
  "each new user's file to those of a listener that does"
const POLL_MS = 100
const OF_A_FILE = ['dryRun', 'yes', 'prune', 'allowDeletion']

export function addApplyCommand(program: Command): void {
  withSharedOptions(
    program
      .command('apply [file]')
      .description('Make the topics, users, permissions and settings match a YAML file'),
  )
    .option('--dry-run', 'Show the plan and change nothing; exit code 8 if it has changes')
    .option('--yes', 'Do not ask for confirmation')
    .option('--prune', 'Also delete the users and ACLs that the file does not have')
    .option('--allow-deletion', 'Confirm changes that delete records, such as a shorter retention')
    .option('--dir <directory>', "Directory for each new user's settings", 'secrets/users')
    .addOption(
      new Option('--export', 'Print the file for the cluster as it is').conflicts(OF_A_FILE),
    )
    .addOption(
      new Option(
        '--librdkafka <user>',
        'Print the settings of a user in --dir for kcat and librdkafka',
      ).conflicts([...OF_A_FILE, 'export']),
    )
    .action(run)
}

async function run(path: string | undefined, options: ApplyOptions): Promise<void> {
  const needsFile = options.export !== true && options.librdkafka === undefined
  if (needsFile !== (path !== undefined)) {
    throw new UserError('pass either a file, --export or --librdkafka', EXIT.usage)
  }
  if (options.librdkafka !== undefined) {
    return print(librdkafkaSettings(options.dir, options.librdkafka).join('\n'))
  }
  if (path === undefined) {
    return withCluster(options, async (cluster, format) => {
      const file = fileOf(await readState(remoteRequests(cluster)))
      printResult(file, format, yamlOf(file).trimEnd())
    })
  }
  const file = readClusterFile(path)
  return withCluster(options, (cluster, format) => apply(cluster, format, file, options))
}

export function readClusterFile(path: string): ClusterFile {
  const bytes = onFile(path, () => readFileSync(path))
  return parseClusterFile(decodeText(bytes, path), path)
}

/** Without a `format`, as for `odradek dev`, it prints nothing on standard output. */
export async function apply(
  cluster: Cluster,
  format: Format | undefined,
  file: ClusterFile,
  options: ApplyOptions,
): Promise<void> {
  const requests = remoteRequests(cluster)
  const { login, bootstrap } = cluster.options
  const self = login?.mechanism === 'OAUTHBEARER' || login?.isToken ? undefined : login?.user
  const isKafka = !(await knowsQueues(cluster))
  const look = async () => {
    // Pruning concerns every user and ACL, even if the file names none.
    const state = await readState(requests, options.prune ? { users: {}, ...file } : file)
    return { state, plan: planOf(file, state, { prune: options.prune, self, isKafka }) }
  }
  const { state, plan } = await look()
  await validate(requests, plan)
  const deletions = await deletionsOf(cluster, plan, state, self)
  const count = changeCount(plan)
  const [changes, others] = [planLines(plan), otherLines(plan)]
  if (format !== undefined) {
    if (isText(format)) for (const line of changes) print(line)
    else printResult({ changes, deletions, others }, format, '')
    for (const line of others) printStatus(`not in the file: ${line}`)
  }
  for (const line of deletions) printStatus(`warning: ${line}`)
  if (plan.newUsers.length > 0 && state.acls === undefined) printStatus(OPEN_WARNING)
  if (plan.newUsers.length > 0 && login === undefined) printStatus(LISTENER_WARNING)
  if (count === 0) return printStatus('the cluster matches the file')
  if (options.dryRun === true) {
    throw new UserError(`the file would make ${counted(count, 'change')}`, EXIT.drifted)
  }
  const { clusterId } = await cluster.metadata([])
  // A development cluster gets new passwords when it is recreated.
  if (format !== undefined) {
    for (const user of plan.newUsers) expectReplaceable(options.dir, user, clusterId)
  }
  if (deletions.length > 0) {
    await ask('delete these records?', options.allowDeletion === true, '--allow-deletion')
  }
  await ask(`make ${counted(count, 'change')}?`, options.yes === true)
  await execute(requests, plan, (user) => {
    const password = issuePassword(
      options.dir,
      user,
      { bootstrap, clusterId },
      options.commandConfig,
    )
    printStatus(`the password of ${user} is in ${clientFileOf(options.dir, user)}`)
    return setPassword(requests, realRandom, user, password)
  })
  // The brokers learn of the changes a moment after the controller has made them.
  const deadlineMs = cluster.clock.monotonicMs() + requests.timeoutMs
  while (changeCount((await look()).plan) > 0) {
    if (cluster.clock.monotonicMs() > deadlineMs) {
      const text = 'the plan was applied, but the cluster differs again; run the command once more'
      throw new UserError(text, EXIT.drifted)
    }
    await cluster.pause(POLL_MS)
  }
  printStatus(`made ${counted(count, 'change')}`)
}
