/** Lets a copy that a handler sends keep the long decimals of the handler's record or job. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { digitsOfBatch, inheritDigits, mayHaveDigits } from '../topics/decimals.ts'

type Valued = { readonly value: unknown }

const storage = new AsyncLocalStorage<unknown>()

export function handling<T>(value: unknown, handle: () => T): T {
  return mayHaveDigits() ? storage.run(value, handle) : handle()
}

export function handlingAll<T>(records: readonly (Valued | undefined)[], handle: () => T): T {
  if (!mayHaveDigits()) return handle()
  return storage.run(digitsOfBatch(records.map((one) => one?.value)), handle)
}

export function withHandledDigits<T>(copy: T): T {
  return mayHaveDigits() ? inheritDigits(copy, storage.getStore()) : copy
}
