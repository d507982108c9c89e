/** Starts an application with the real clock, network and disk. */

import { checkOptionNames, type OptionNames } from '../../base/option-names.ts'
import { RealDisk } from '../../base/real/disk.ts'
import { realKvStores } from '../../base/real/kv.ts'
import { realRandom } from '../../base/real/random.ts'
import { KeepAlive } from '../client/keep-alive/keep-alive.ts'
import { accessOf, clusterOf, startUp } from '../client/options/access.ts'
import { durationMs } from '../client/options/duration.ts'
import { hostOf, LIBRARY_OPTIONS } from '../client/options/host.ts'
import { list } from '../client/options/values.ts'
import { withExplanation } from './error-messages.ts'
import type { Definition } from './graph/definition.ts'
import { cacheDirectory, hostname } from './run/process.ts'
import { Run } from './run/run.ts'
import type { Running, StartOptions } from './running.ts'

const COMMIT_EVERY = '100ms'
const SESSION_TIMEOUT = '10s'
const START_OPTIONS: OptionNames<StartOptions> = {
  ...LIBRARY_OPTIONS,
  guarantee: true,
  commitEvery: true,
  sessionTimeout: true,
  state: true,
  drain: true,
  accept: true,
}

export async function start<R>(
  definition: Definition,
  made: R,
  options: StartOptions,
): Promise<Running<R>> {
  checkOptionNames('start()', options, START_OPTIONS)
  const { guarantee = 'exactly-once' } = options
  const accepted = list('accept', options.accept ?? [])
  const { log, tracer, onSignals } = hostOf(options)
  const access = accessOf(definition.name, options)
  const sessionTimeoutMs = durationMs(options.sessionTimeout ?? SESSION_TIMEOUT)
  const cluster = clusterOf(access)
  const run = new Run(
    cluster,
    { ...definition, accepted },
    {
      guarantee,
      log,
      tracer,
      commitEveryMs: durationMs(options.commitEvery ?? COMMIT_EVERY),
      sessionTimeoutMs,
      isDraining: options.drain === true,
      keepAlive: (given) => new KeepAlive(access, given),
      disk: {
        disk: new RealDisk(),
        kv: realKvStores,
        random: realRandom,
        root: options.state ?? cacheDirectory(),
        host: hostname(),
      },
    },
  )
  const close = () => run.close()
  const forget = onSignals(close)
  try {
    const onWaiting = (line: string) => log(line, { event: 'streams.brokers_unavailable' })
    await startUp(cluster, access, onWaiting, () => run.prepare()).catch(async (error) => {
      throw await withExplanation(error, cluster, definition)
    })
    await run.start()
  } catch (error) {
    // Being closed by a signal before the first assignment is not a failure.
    if (!run.isClosed) {
      forget()
      await run.end()
      throw error
    }
    await run.close()
  }
  // If the caller ignores this promise, a rejection ends the process and prints the error.
  const finished = run.finished.finally(forget)
  const stores = run.queries.storesOf(made)
  const metrics = () => run.metrics()
  const allStores = run.queries.storesOf(made, run.remote)
  const health = () => run.health()
  return { stores, allStores, metrics, health, finished, close, [Symbol.asyncDispose]: close }
}
