/**
 * Concurrency primitives for background work: `SharedWork` coalesces calls, `Lock` is a mutex, and
 * `Slots` is a semaphore.
 */

import { assert } from '../../base/assert.ts'
import { isShortage } from '../../base/errors.ts'

/**
 * Runs one operation at a time. All calls that arrive during a run share the next run.
 *
 * Invariant: `request` resolves when a run that began at or after the call has finished.
 */
export class SharedWork {
  readonly #run: () => Promise<void>
  #running: Promise<void> | undefined = undefined
  #next: Promise<void> | undefined = undefined

  constructor(run: () => Promise<void>) {
    this.#run = run
  }

  /** The queued or running operation, or undefined if there is none. */
  get current(): Promise<void> | undefined {
    return this.#next ?? this.#running
  }

  /** Requests a run, and rejects if that run fails. */
  request(): Promise<void> {
    if (this.#next !== undefined) return this.#next
    if (this.#running === undefined) return this.#start()
    const start = () => this.#start()
    this.#next = this.#running.then(start, start)
    return this.#next
  }

  #start(): Promise<void> {
    this.#next = undefined
    this.#running = this.#run().finally(() => {
      this.#running = undefined
    })
    return this.#running
  }
}

/** A mutex. `settled` resolves when no operation holds it. */
export class Lock {
  #isBusy = false
  /** Created by the first waiter, so that a lock without contention allocates nothing. */
  #released: { readonly promise: Promise<void>; readonly resolve: () => void } | undefined

  get isBusy(): boolean {
    return this.#isBusy
  }

  async run<T>(operation: () => Promise<T>): Promise<T> {
    // There must be no await between the last check and the start, or two waiters would both run.
    while (this.#isBusy) await this.#nextRelease()
    this.acquire()
    try {
      return await operation()
    } finally {
      this.release()
    }
  }

  acquire(): void {
    assert(!this.#isBusy, 'the lock is free')
    this.#isBusy = true
  }

  release(): void {
    assert(this.#isBusy, 'the lock is held')
    this.#isBusy = false
    this.#released?.resolve()
    this.#released = undefined
  }

  async settled(): Promise<void> {
    while (this.#isBusy) await this.#nextRelease()
  }

  #nextRelease(): Promise<void> {
    if (this.#released === undefined) {
      let resolve = (): void => {}
      const promise = new Promise<void>((given) => {
        resolve = given
      })
      this.#released = { promise, resolve }
    }
    return this.#released.promise
  }
}

/** A FIFO semaphore. It keeps maintenance from taking all threads of the pool. */
export class Slots {
  #free: number
  readonly #waiting: (() => void)[] = []

  constructor(count: number) {
    assert(count > 0, 'there is at least one slot')
    this.#free = count
  }

  async run<T>(operation: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free--
    else await new Promise<void>((resolve) => this.#waiting.push(resolve))
    try {
      return await operation()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#free++
      else next()
    }
  }
}

/** Like `Promise.all`, but waits for every promise to settle before it rejects. */
export async function allOf(work: readonly Promise<unknown>[]): Promise<void> {
  const results = await Promise.allSettled(work)
  const errors: unknown[] = results.flatMap((one) =>
    one.status === 'rejected' ? [one.reason] : [],
  )
  // Callers retry after a shortage of disk space or file descriptors, so throw any other error
  // first. A shortage must not hide a failed fsync.
  if (errors.length > 0) throw errors.find((error) => !isShortage(error)) ?? errors[0]
}
