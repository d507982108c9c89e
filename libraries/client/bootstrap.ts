/** Waits for a cluster that is still starting, as when it starts together with the application. */
import { isError } from '../../base/errors.ts'
import type { Cluster } from './cluster.ts'

const RETRY_MS = 200
/** The socket errors of a broker that is not up yet, as opposed to one that rejects the client. */
const DOWN: ReadonlySet<unknown> = new Set([
  'ECONNREFUSED',
  'EHOSTUNREACH',
  'ENETUNREACH',
  'ETIMEDOUT',
  'ENOTFOUND',
  'EAI_AGAIN',
])

/**
 * Returns when a broker has responded. Throws the last ClientError after `timeoutMs`, or when
 * waiting cannot help (a failed TLS handshake, rejected credentials). `onWaiting` is called once if
 * no broker is up.
 */
export async function awaitBrokers(
  cluster: Cluster,
  timeoutMs: number,
  onWaiting: () => void,
): Promise<void> {
  const deadlineMs = cluster.clock.monotonicMs() + timeoutMs
  for (let attempt = 1; !cluster.isClosed; attempt++) {
    const leftMs = () => deadlineMs - cluster.clock.monotonicMs()
    try {
      const timeoutMs = Math.min(leftMs(), cluster.options.timeoutMs)
      const { brokers } = await cluster.metadata([], { timeoutMs })
      // Apache Kafka serves requests a moment before it lists itself as a broker.
      if (brokers.length > 0 || leftMs() <= 0) return
    } catch (error) {
      if (!isDown(error) || leftMs() <= RETRY_MS) throw error
    }
    if (attempt === 1) onWaiting()
    await cluster.pause(RETRY_MS)
  }
}

export function isDown(error: unknown): boolean {
  if (!isError(error)) return false
  const { code, errors } = error as { code?: unknown; errors?: unknown }
  // Node reports a host name with several addresses as an AggregateError.
  if (Array.isArray(errors)) return errors.some(isDown)
  return code === 'timeout' || DOWN.has(code) || isDown(error.cause)
}
