/** The environment of one workload client: its machine, name, randomness and phase flags. */
import { delay } from '../../../base/clock.ts'
import type { Network } from '../../../base/network.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import type { ClientDeps } from '../../../libraries/client/connection.ts'
import type { Recorder } from '../observers/recorder.ts'
import { RELEASES, type Release } from './client-releases.ts'

/**
 * Once the faults have ended, a client's maximum pause between operations is clamped to the range
 * between these two values.
 */
const HEALED_REST_MS = 500
const HEALED_REST_MS_MAX = 10_000

export class ClientContext {
  /** Unique within a run, even across client restarts. It prefixes every value written. */
  readonly name: string
  readonly world: ClientDeps
  readonly random: SimRandom
  readonly recorder: Recorder
  readonly bootstrap: readonly string[]
  readonly #release: Release | undefined
  /** Set by the runner to make the client finish its current operation and return. */
  isOver = false
  #isHealed = false
  /** Callbacks that end long pauses early. */
  readonly #resting = new Set<() => void>()
  /** Set by the runner once the faults have ended and the cluster has had time to recover. */
  isCalm = false

  constructor(options: {
    name: string
    world: ClientDeps
    random: SimRandom
    recorder: Recorder
    bootstrap: readonly string[]
    /** The Kafka release whose client to imitate. Default: the newest API versions. */
    release?: Release | undefined
  }) {
    this.name = options.name
    this.world = options.world
    this.random = options.random
    this.recorder = options.recorder
    this.bootstrap = options.bootstrap
    this.#release = options.release
  }

  /** Set by the runner once the faults have ended. */
  get isHealed(): boolean {
    return this.#isHealed
  }

  set isHealed(isHealed: boolean) {
    this.#isHealed = isHealed
    if (isHealed) for (const wake of [...this.#resting]) wake()
  }

  /** Creates a Kafka client on this machine. The caller must close it. */
  connect(timeoutMs: number, network: Network = this.world.network): Cluster {
    const { bootstrap, name: clientId } = this
    const release = this.#release
    return new Cluster(
      { ...this.world, network },
      {
        bootstrap,
        clientId,
        timeoutMs,
        ...(release !== undefined && { newestVersions: RELEASES[release] }),
      },
    )
  }

  pause(durationMs: number): Promise<void> {
    return delay(this.world.clock, durationMs)
  }

  /** Pauses between operations. Fast clients slow down once the faults have ended. */
  rest(mostMs: number): Promise<void> {
    const healedMs = Math.min(Math.max(mostMs, HEALED_REST_MS), HEALED_REST_MS_MAX)
    const restMs = this.random.below((this.isHealed ? healedMs : mostMs) + 1)
    return restMs <= HEALED_REST_MS_MAX ? this.pause(restMs) : this.#restUntilHealed(restMs)
  }

  #restUntilHealed(mostMs: number): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        timer.cancel()
        this.#resting.delete(wake)
        resolve()
      }
      const timer = this.world.clock.after(mostMs, wake)
      this.#resting.add(wake)
    })
  }
}
