import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { messageTypes } from './types.ts'

describe('tools/proto/types', () => {
  it('has the types of the .proto files', () => {
    const path = new URL('../../proto/generated/messages.ts', import.meta.url)
    const hint = 'run node tools/proto/generate.ts'
    assert.equal(readFileSync(path, 'utf8').trimEnd(), messageTypes().trimEnd(), hint)
  })
})
