/** Lets a copy that a handler sends keep the long decimals of the handler's record or job. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { inheritDigits, mayHaveDigits } from '../topics/decimals.ts'

const storage = new AsyncLocalStorage<unknown>()

export function handling<T>(value: unknown, handle: () => T): T {
  return mayHaveDigits() ? storage.run(value, handle) : handle()
}

export function withHandledDigits<T>(copy: T): T {
  return mayHaveDigits() ? inheritDigits(copy, storage.getStore()) : copy
}
