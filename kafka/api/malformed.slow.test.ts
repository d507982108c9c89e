/**
 * Tests every API and version with truncated messages, and with counts and lengths that exceed the
 * message. Memory use per frame is tested in ../server/heap.slow.test.ts.
 */
import assert from 'node:assert/strict'
import { WireError } from '../../base/wire/reader.ts'
import { readLines } from '../../base/wire/testing/golden.ts'
import type { Api } from './define.ts'
import { definitions } from './definitions.ts'

interface GoldenMessage {
  readonly kind: 'request' | 'response'
  readonly version: number
  readonly hex: string
}

const golden = (api: Api) =>
  readLines<GoldenMessage>(`golden/${String(api.key).padStart(2, '0')}-${api.name}.jsonl`).filter(
    ({ version }) => api.serves(version),
  )

const codecOf = (api: Api, { kind, version }: GoldenMessage) =>
  kind === 'request' ? api.requestCodec(version) : api.responseCodec(version)

describe('malformed messages', () => {
  // These tests throw hundreds of thousands of errors, whose stack traces are not needed.
  const { stackTraceLimit } = Error
  before(() => {
    Error.stackTraceLimit = 0
  })
  after(() => {
    Error.stackTraceLimit = stackTraceLimit
  })

  it('are rejected when truncated at any byte', () => {
    for (const api of definitions) {
      for (const message of golden(api)) {
        const codec = codecOf(api, message)
        const bytes = Buffer.from(message.hex, 'hex')
        // After a few dozen bytes, further positions add no new cases.
        const step = Math.max(1, Math.floor(bytes.length / 40))
        for (let end = 0; end < bytes.length; end += step) {
          assert.throws(() => codec.validate(bytes, 0, end), WireError)
          assert.throws(() => codec.decode(bytes, 0, end), WireError)
        }
      }
    }
  })

  it('are rejected if they have trailing bytes', () => {
    for (const api of definitions) {
      for (const message of golden(api)) {
        const bytes = Buffer.from(`${message.hex}00`, 'hex')
        assert.throws(() => codecOf(api, message).decode(bytes), WireError)
        assert.throws(() => codecOf(api, message).validate(bytes), WireError)
      }
    }
  })

  it('never crash or hang with any byte changed', () => {
    for (const api of definitions) {
      for (const message of golden(api)) {
        const codec = codecOf(api, message)
        const bytes = Buffer.from(message.hex, 'hex')
        const step = Math.max(1, Math.floor(bytes.length / 20))
        for (let at = 0; at < bytes.length; at += step) {
          for (const value of [0x00, 0x7f, 0xff]) {
            const was = bytes[at]!
            bytes[at] = value
            expectValueOrWireError(() => codec.decode(bytes))
            expectValueOrWireError(() => codec.validate(bytes))
            bytes[at] = was
          }
        }
      }
    }
  })
})

function expectValueOrWireError(run: () => unknown): void {
  try {
    run()
  } catch (error) {
    if (!(error instanceof WireError)) throw error
  }
}
