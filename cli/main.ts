/**
 * The CLI entry point: parses the command line, runs one command, and maps errors to exit codes.
 */
import { messageOf, UserError } from '../base/errors.ts'
import { ClientError, KafkaError } from '../libraries/client/errors.ts'
import { withNeededAcls } from './client/denials.ts'
import { exitCodeOf } from './client/session.ts'
import { withOwnSpellings } from './kafka-spellings.ts'
import { guardOutput, printStatus } from './output.ts'
import { makeProgram } from './program.ts'

const LINGER_MS = 500

guardOutput()

makeProgram(process.argv[2])
  .then((program) =>
    program.parseAsync(withOwnSpellings(program, process.argv.slice(2)), { from: 'user' }),
  )
  .catch(async (error: unknown) => {
    const isExpected =
      error instanceof UserError || error instanceof ClientError || error instanceof KafkaError
    // A user can act on a system error that names a path, so it needs no stack trace.
    const isBug = error instanceof Error && !isExpected && !('syscall' in error && 'path' in error)
    const text = isBug ? error.stack : messageOf(error)
    printStatus(`odradek: ${await withNeededAcls(String(text))}`)
    process.exitCode = exitCodeOf(error)
    // Handles left open by a failed command must not keep the process alive.
    setTimeout(() => process.exit(), LINGER_MS).unref()
  })
