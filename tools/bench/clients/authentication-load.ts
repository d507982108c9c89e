/**
 * A child process that authenticates repeatedly and concurrently, each time on a new connection.
 */

import { delay } from '../../../base/clock.ts'
import { realClock } from '../../../base/real/clock.ts'
import { RealNetwork } from '../../../base/real/network.ts'
import { realRandom } from '../../../base/real/random.ts'
import type { PasswordMechanism } from '../../../base/security/mechanisms.ts'
import { ScramKeys } from '../../../base/security/scram-client.ts'
import { BrokerConnection } from '../../../libraries/client/connection.ts'

export interface AuthenticationJob {
  readonly port: number
  readonly mechanism: PasswordMechanism
  readonly user: string
  readonly password: string
  /** CA certificates in PEM format, or undefined if the listener does not use TLS. */
  readonly authorities: string | undefined
  readonly seconds: number
  readonly concurrency: number
  /** Maximum number of authentications started per second. */
  readonly perSecond: number
}

export interface AuthenticationResult {
  readonly count: number
  readonly seconds: number
  /** The duration of each authentication. */
  readonly tookMs: readonly number[]
}

const TIMEOUT_MS = 30_000

export async function runAuthenticationLoad(job: AuthenticationJob): Promise<AuthenticationResult> {
  const { port, mechanism, user, password, authorities } = job
  const network = new RealNetwork({
    ...(authorities && { trust: { authorities, checksHost: true } }),
  })
  const login = { mechanism, user, password, random: realRandom }
  const options = {
    host: '127.0.0.1',
    port,
    clientId: 'bench',
    timeoutMs: TIMEOUT_MS,
    login,
    keys: new ScramKeys(),
  }
  const tookMs: number[] = []
  const beganMs = performance.now()
  const untilMs = beganMs + job.seconds * 1000
  let dueMs = beganMs
  const one = async () => {
    while (performance.now() < untilMs) {
      dueMs += 1000 / job.perSecond
      await delay(realClock, dueMs - performance.now())
      const atMs = performance.now()
      const connection = await BrokerConnection.connect({ network, clock: realClock }, options)
      tookMs.push(performance.now() - atMs)
      connection.close()
    }
  }
  await Promise.all(Array.from({ length: job.concurrency }, one))
  const seconds = (performance.now() - beganMs) / 1000
  return { count: tookMs.length, seconds, tookMs }
}

if (process.send !== undefined) {
  process.once('message', (job: AuthenticationJob) => {
    void runAuthenticationLoad(job).then((result) =>
      process.send!(result, () => process.disconnect()),
    )
  })
}
