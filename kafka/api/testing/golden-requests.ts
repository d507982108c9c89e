/** Helpers for API tests: golden requests encoded by Kafka, and the error codes in a response. */
import { readLines } from '../../../base/wire/testing/golden.ts'
import type { Api } from '../define.ts'

interface GoldenMessage {
  readonly kind: 'request' | 'response'
  readonly version: number
  readonly hex: string
}

/** Returns the golden requests of an API version, decoded as handlers receive them. */
export function requestsOf(api: Api, version: number): unknown[] {
  const codec = api.requestCodec(version)
  const file = `golden/${String(api.key).padStart(2, '0')}-${api.name}.jsonl`
  return readLines<GoldenMessage>(file)
    .filter((message) => message.kind === 'request' && message.version === version)
    .flatMap(({ hex }) => {
      try {
        return [codec.decode(Buffer.from(hex, 'hex'))]
      } catch {
        return [] // an int64 beyond 2^53
      }
    })
}

/** Returns all error codes in a response, at any depth. */
export function errorCodesOf(value: unknown): number[] {
  if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return []
  return Object.entries(value).flatMap(([name, inner]) => {
    if (name === 'errorCode' || name === 'partitionErrorCode') return [inner as number]
    return errorCodesOf(inner)
  })
}
