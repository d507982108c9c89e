import assert from 'node:assert/strict'
import { expectNodeJs } from './runtime.ts'

describe('cli/server/runtime', () => {
  it('rejects Bun, which cannot run a node', () => {
    expectNodeJs(process.versions)
    assert.throws(() => expectNodeJs({ node: '24.3.0', bun: '1.5.0' }), /this is Bun 1\.5\.0/)
  })
})
