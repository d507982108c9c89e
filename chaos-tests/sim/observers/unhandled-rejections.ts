/**
 * Catches unhandled rejections during a simulation, each of which would end a real process. Storage
 * errors from simulated processes that have already ended are ignored.
 */
import { StorageError } from '../../../base/errors.ts'

const FROM_ENDED_PROCESS = 'by a process that has ended'

/**
 * Returns whether the error comes from a simulated process that has ended, or that is about to end
 * because its metadata log failed.
 */
function isExpected({ message, path }: StorageError): boolean {
  return message.includes(FROM_ENDED_PROCESS) || path.includes('__cluster_metadata')
}

/** Runs `run`, and routes unhandled rejections to `report` instead of the usual listeners. */
export async function watchRejections<T>(
  run: () => Promise<T>,
  report: (error: unknown) => void,
): Promise<T> {
  const usual = process.listeners('unhandledRejection')
  process.removeAllListeners('unhandledRejection')
  const listener = (error: unknown) => {
    if (error instanceof StorageError && isExpected(error)) return
    report(error)
  }
  process.on('unhandledRejection', listener)
  try {
    return await run()
  } finally {
    process.off('unhandledRejection', listener)
    for (const other of usual) process.on('unhandledRejection', other)
  }
}
