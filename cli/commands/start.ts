/** odradek start FILE: runs one node in the foreground. */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'

interface StartOptions {
  readonly set?: string[]
  readonly profile: string
  readonly logLevel: string
}

const LEVELS = ['debug', 'info', 'warn', 'error', 'silent'] as const
const PROFILES = ['dev', 'test', 'prod'] as const

export function addStartCommand(program: Command): void {
  program
    .command('start <file>')
    .description('Run one node in the foreground, configured by a properties file')
    .option('--set <key=value...>', 'Settings that override those in the file')
    .option(
      '--profile <name>',
      'Profile that selects the default settings: dev, test or prod',
      'prod',
    )
    .option(
      '--log-level <level>',
      `Log level: ${LEVELS.join(', ')}`,
      process.env['ODRADEK_LOG_LEVEL'] ?? 'info',
    )
    .action(start)
}

async function start(file: string, options: StartOptions): Promise<void> {
  const profile = oneOf(PROFILES, options.profile, '--profile')
  const level = oneOf(LEVELS, options.logLevel, '--log-level')
  // Import lazily, so that other commands do not load the whole server.
  const { runNode } = await import('../server/node-process.ts')
  await runNode({ file, profile, level, flags: options.set ?? [] })
}

function oneOf<T extends string>(known: readonly T[], text: string, flag: string): T {
  const found = known.find((one) => one === text)
  if (found === undefined) throw new UserError(`${flag} must be one of ${known.join(', ')}`, 2)
  return found
}
