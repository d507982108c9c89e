/** Waits for a registry that is still starting, as when it starts together with the application. */
import { delay } from '../../base/clock.ts'
import { realClock } from '../../base/real/clock.ts'
import { isDown } from '../client/bootstrap.ts'
import { RegistryError } from './rest-types.ts'

const RETRY_MS = 200

/** Repeats an attempt while the registry is unavailable, and throws its last error in the end. */
export async function whenAvailable<T>(timeoutMs: number, attempt: () => Promise<T>): Promise<T> {
  const deadlineMs = realClock.monotonicMs() + timeoutMs
  for (;;) {
    try {
      return await attempt()
    } catch (error) {
      if (!isUnavailable(error) || realClock.monotonicMs() + RETRY_MS > deadlineMs) throw error
    }
    await delay(realClock, RETRY_MS)
  }
}

/** Waiting does not repair a failed TLS handshake. */
function isUnavailable(error: unknown): boolean {
  if (!(error instanceof RegistryError) || error.status < 500) return false
  const cause = error.cause as NodeJS.ErrnoException | undefined
  return cause === undefined || isDown(cause) || ['ECONNRESET', 'ABORT_ERR'].includes(cause.code!)
}
