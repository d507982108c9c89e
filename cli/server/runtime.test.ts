import assert from 'node:assert/strict'
import { expectNodeJs } from './runtime.ts'

describe('cli/server/runtime', () => {
  it('has a sentence for Bun, which lacks what a node needs', () => {
    expectNodeJs(process.versions)
    assert.throws(
      () => expectNodeJs({ node: '24.3.0', bun: '1.5.0' }),
      /this is Bun 1\.5\.0: start/,
    )
  })
})
