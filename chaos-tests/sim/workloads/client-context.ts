/** What one client of a workload gets: a machine, a name, randomness, and the end of its work. */
import { delay } from '../../../base/clock.ts'
import type { Network } from '../../../base/network.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import { Cluster } from '../../../kafka/client/cluster.ts'
import type { ClientDeps } from '../../../kafka/client/connection.ts'
import type { Recorder } from '../observers/recorder.ts'
import { RELEASES, type Release } from './client-releases.ts'

/** Between two pieces of work, from when nothing fails any more. */
const HEALED_REST_MS = 500
const HEALED_REST_MS_MAX = 10_000

export class ClientContext {
  /** Unique in a run, also over restarts of the client: it begins the values that it writes. */
  readonly name: string
  readonly world: ClientDeps
  readonly random: SimRandom
  readonly recorder: Recorder
  readonly bootstrap: readonly string[]
  readonly #release: Release | undefined
  /** Set from outside: finish what is under way and return. */
  isOver = false
  #isHealed = false
  /** Those who rest for long. */
  readonly #resting = new Set<() => void>()
  /** Set from outside: faults are over, and the time that recovery may take is too. */
  isCalm = false

  constructor(options: {
    name: string
    world: ClientDeps
    random: SimRandom
    recorder: Recorder
    bootstrap: readonly string[]
    /** Of the client; absent: it speaks what we speak. */
    release?: Release | undefined
  }) {
    this.name = options.name
    this.world = options.world
    this.random = options.random
    this.recorder = options.recorder
    this.bootstrap = options.bootstrap
    this.#release = options.release
  }

  /** Set from outside: nothing fails any more. */
  get isHealed(): boolean {
    return this.#isHealed
  }

  set isHealed(isHealed: boolean) {
    this.#isHealed = isHealed
    if (isHealed) for (const wake of [...this.#resting]) wake()
  }

  /** A client of this machine, which the caller closes. */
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

  /** Between two pieces of work. A client that hurries does so for as long as anything may fail. */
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
