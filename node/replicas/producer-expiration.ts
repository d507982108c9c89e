/** Periodically removes the state of idle producers from every log on this node. */
import type { Clock, Timer } from '../../base/clock.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { LogStore } from '../../storage/log/store/store.ts'

export interface ProducerExpirationDeps {
  readonly clock: Clock
  readonly store: Pick<LogStore, 'expireProducers'>
  settings(): Settings
}

export class ProducerExpiration {
  readonly #deps: ProducerExpirationDeps
  #timer: Timer | undefined
  #isClosed = false

  constructor(deps: ProducerExpirationDeps) {
    this.#deps = deps
  }

  start(): void {
    if (this.#isClosed) return
    const { clock, store, settings } = this.#deps
    this.#timer = clock.after(settings().number('producer.id.expiration.check.interval.ms'), () => {
      void store.expireProducers().then(() => this.start())
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }
}
