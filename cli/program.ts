/** Builds the command-line program from its commands. */
import { Command } from 'commander'
import { REVISION, VERSION } from '../node/version.ts'
import { EXIT, noteInheritedRegistry } from './client/session.ts'
import { addOptionChecks } from './option-checks.ts'

/** The commands by name. They are loaded lazily, because each needs different modules. */
const COMMANDS: Readonly<Record<string, () => Promise<(program: Command) => void>>> = {
  dev: async () => (await import('./dev/dev.ts')).addDevCommand,
  start: async () => (await import('./commands/start.ts')).addStartCommand,
  service: async () => (await import('./deploy/service.ts')).addServiceCommands,
  kubernetes: async () => (await import('./deploy/kubernetes.ts')).addKubernetesCommands,
  apply: async () => (await import('./apply/apply.ts')).addApplyCommand,
  topic: async () => (await import('./commands/topics/topic.ts')).addTopicCommands,
  produce: async () => (await import('./commands/topics/produce.ts')).addProduceCommand,
  consume: async () => (await import('./commands/topics/consume.ts')).addConsumeCommand,
  sql: async () => (await import('./sql/sql.ts')).addSqlCommand,
  schema: async () => (await import('./commands/topics/schema.ts')).addSchemaCommands,
  group: async () => (await import('./commands/groups/group.ts')).addGroupCommands,
  acl: async () => (await import('./commands/security/acl.ts')).addAclCommands,
  role: async () => (await import('./commands/security/role.ts')).addRoleCommands,
  user: async () => (await import('./commands/security/user.ts')).addUserCommands,
  certs: async () => (await import('./commands/security/certs.ts')).addCertsCommands,
  quota: async () => (await import('./commands/security/quota.ts')).addQuotaCommands,
  streams: async () => (await import('./commands/groups/streams.ts')).addStreamsCommands,
  queue: async () => (await import('./commands/queue.ts')).addQueueCommands,
  transaction: async () =>
    (await import('./commands/groups/transaction.ts')).addTransactionCommands,
  cluster: async () => (await import('./commands/cluster/cluster.ts')).addClusterCommands,
  node: async () => (await import('./commands/cluster/node.ts')).addNodeCommands,
  partition: async () => (await import('./commands/cluster/partition.ts')).addPartitionCommands,
  backup: async () => (await import('./commands/topics/backup.ts')).addBackupCommands,
  mirror: async () => (await import('./mirror/mirror.ts')).addMirrorCommands,
  top: async () => (await import('./commands/cluster/top.ts')).addTopCommand,
  doctor: async () => (await import('./commands/support/doctor.ts')).addDoctorCommand,
  debug: async () => (await import('./commands/support/debug.ts')).addDebugCommands,
  demo: async () => (await import('./commands/demo.ts')).addDemoCommand,
  chaos: async () => (await import('./commands/chaos.ts')).addChaosCommands,
}

const EXAMPLES = `
Examples:
  odradek dev                                Run three local nodes until Ctrl-C
  odradek topic create orders --partitions 6
  odradek produce orders 'hello'
  odradek consume orders --from-beginning
  odradek sql --since 15m "select count(*) from orders"
  odradek demo                               Run a workload while you kill nodes

Exit codes: 0 ok, 1 failure, 2 usage, 3 cannot connect, 4 not found, 5 timeout, 6 denied,
7 unhealthy, 8 differs from the file, 130 interrupted.`

/** Builds the program with only the command `name`, or with all if there is no such command. */
export async function makeProgram(name = ''): Promise<Command> {
  const program = new Command('odradek')
    .description('A Kafka-compatible event streaming platform that needs only Node.js')
    .version(
      REVISION === '' ? VERSION : `${VERSION} (${REVISION})`,
      '-V, --version',
      'Print the version and the revision',
    )
    .helpOption('-h, --help', 'Show this help')
    .helpCommand('help [command]', 'Show help for a command')
    .addHelpText('after', EXAMPLES)
    .hook('preAction', (_, command) => noteInheritedRegistry(command))
    .exitOverride((error) => {
      process.exit(error.exitCode === 0 ? EXIT.ok : EXIT.usage)
    })
  const named = Object.hasOwn(COMMANDS, name) ? [COMMANDS[name]!] : Object.values(COMMANDS)
  for (const load of named) (await load())(program)
  addOptionChecks(program)
  return program
}
