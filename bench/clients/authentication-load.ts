/* Logs in again and again, several at a time, each on a new connection: a process of its own. */

import { delay } from '../../base/clock.ts'
import { realClock } from '../../base/real/clock.ts'
import { RealNetwork } from '../../base/real/network.ts'
import { realRandom } from '../../base/real/random.ts'
import { BrokerConnection } from '../../kafka/client/connection.ts'
import type { PasswordMechanism } from '../../security/mechanisms.ts'
import { ScramKeys } from '../../security/scram-client.ts'

export interface LoginJob {
  readonly port: number
  readonly mechanism: PasswordMechanism
  readonly user: string
  readonly password: string
  /** PEM; undefined: the listener is not encrypted. */
  readonly authorities: string | undefined
  readonly seconds: number
  readonly atOnce: number
  /** No more begin in a second. */
  readonly perSecond: number
}

export interface LoginResult {
  readonly count: number
  readonly seconds: number
  /** Of each, in milliseconds. */
  readonly tookMs: readonly number[]
}

const TIMEOUT_MS = 30_000

export async function logIn(job: LoginJob): Promise<LoginResult> {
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
  await Promise.all(Array.from({ length: job.atOnce }, one))
  const seconds = (performance.now() - beganMs) / 1000
  return { count: tookMs.length, seconds, tookMs }
}

if (process.send !== undefined) {
  process.once('message', (job: LoginJob) => {
    void logIn(job).then((result) => process.send!(result, () => process.disconnect()))
  })
}
