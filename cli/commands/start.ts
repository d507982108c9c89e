/** odradek start FILE: runs one node in the foreground. */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { EXIT } from '../client/session.ts'
import {
  enterNodeFolder,
  type LaunchOptions,
  launchOf,
  oneOf,
  withLaunchOptions,
} from '../server/launch.ts'

interface StartOptions extends LaunchOptions {
  readonly logLevel: string
}

const LEVELS = ['debug', 'info', 'warn', 'error', 'silent'] as const
/** System errors that can go away without a change to the configuration. */
const TEMPORARY_CODES: ReadonlySet<unknown> = new Set([
  'EADDRINUSE',
  'EADDRNOTAVAIL',
  'EAI_AGAIN',
  'EIO',
  'EMFILE',
  'ENOSPC',
  'ENOTFOUND',
])

export function addStartCommand(program: Command): void {
  withLaunchOptions(program.command('start <file>'))
    .description(
      'Run one node in the foreground, from a properties file or a `cluster init` folder',
    )
    .option(
      '--log-level <level>',
      `Log level: ${LEVELS.join(', ')}`,
      process.env['ODRADEK_LOG_LEVEL'] ?? 'info',
    )
    .action(start)
}

async function start(file: string, options: StartOptions): Promise<void> {
  const launch = launchOf(enterNodeFolder(file), options)
  const level = oneOf(LEVELS, options.logLevel, '--log-level')
  // Import lazily, so that other commands do not load the whole server.
  const { runNode } = await import('../server/node-process.ts')
  try {
    await runNode({ ...launch, level })
  } catch (error) {
    if (!(error instanceof UserError) || isTemporary(error)) throw error
    // This exit code tells a supervisor that a restart would fail in the same way.
    throw new UserError(error.message, EXIT.usage, { cause: error })
  }
}

function isTemporary(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return TEMPORARY_CODES.has((error as NodeJS.ErrnoException).code) || isTemporary(error.cause)
}
