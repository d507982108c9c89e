import assert from 'node:assert/strict'
import type { Claim } from './admission.ts'
import {
  type ConnectionState,
  type PauseReason,
  type ServerLoad,
  whyNotReading,
} from './connection-state.ts'

const responses = { isBlocked: false, unanswered: 0, requestBytes: 0, owedBytes: 0 }
const INSIDE_A_REQUEST: ConnectionState = {
  phase: 'open',
  throttledUntilMs: 0,
  claim: undefined,
  unsentBytes: 0,
  frames: { gatheredBytes: 10, missingBytes: 10 },
  responses,
  waiting: [],
}
const BUSY: ServerLoad = {
  options: { unansweredMax: 3, waitingResponseBytesMax: 100 },
  probe: { inFlightBytes: 1e9 },
  memory: { isExhausted: false },
}

const CASES: readonly [PauseReason, Partial<ConnectionState>][] = [
  ['closing', { phase: 'draining' }],
  ['quota', { throttledUntilMs: 1 }],
  ['order', { responses: { ...responses, isBlocked: true } }],
  ['responses', { responses: { ...responses, unanswered: 3 } }],
  ['responses', { responses: { ...responses, owedBytes: 100 }, unsentBytes: 1 }],
  ['backlog', { responses: { ...responses, requestBytes: 1e6 } }],
  ['workers', { waiting: { length: 5 } }],
  ['turn', { frames: { gatheredBytes: 10, missingBytes: 0 } }],
  ['credit', { claim: { state: 'waiting' } as Claim }],
]

describe('kafka/server/connection-state', () => {
  it('names the reason for not reading', () => {
    assert.equal(whyNotReading(INSIDE_A_REQUEST, BUSY), undefined)
    for (const [reason, change] of CASES) {
      assert.equal(whyNotReading({ ...INSIDE_A_REQUEST, ...change }, BUSY), reason)
    }
  })

  it('reads between requests, unless the client is throttled', () => {
    const frames = { gatheredBytes: 0, missingBytes: 4 }
    for (const [reason, change] of CASES) {
      const expected = reason === 'quota' ? reason : undefined
      assert.equal(whyNotReading({ ...INSIDE_A_REQUEST, ...change, frames }, BUSY), expected)
    }
  })
})
