/** The load of a test that checks that no acknowledged record is lost or repeated. */
import { until } from '../../base/testing/until.ts'

/** Sends the numbers 0, 1, 2 and so on, each after the previous one is acknowledged. */
export class NumberedWriter<Result = unknown> {
  /** The result of each send, by its number. */
  readonly acknowledged: Result[] = []
  /** Resolves once the writer has stopped. The first failed send ends the writer and rejects it. */
  readonly done: Promise<void>
  #isStopping = false

  /** `pause` sets the pace, on the real or a simulated clock. */
  constructor(send: (number: number) => Promise<Result>, pause?: () => Promise<unknown>) {
    const write = async () => {
      while (!this.#isStopping) {
        this.acknowledged.push(await send(this.count))
        if (pause !== undefined) await pause()
      }
    }
    this.done = write()
    this.done.catch(() => {}) // `stop` reports the error.
  }

  get count(): number {
    return this.acknowledged.length
  }

  /** Waits in real time for more acknowledgements. */
  async untilMore(count: number): Promise<void> {
    const goal = this.count + count
    let hasFailed = false
    this.done.catch(() => (hasFailed = true))
    await until(`${count} more sends are acknowledged`, () => hasFailed || this.count >= goal)
    if (hasFailed) await this.done
  }

  stop(): Promise<void> {
    this.#isStopping = true
    return this.done
  }
}
