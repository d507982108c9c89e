import assert from 'node:assert/strict'
import { registry } from '../api/registry.ts'
import { needsPortions } from './portions.ts'

describe('kafka/server/portions', () => {
  it('takes only a few entries at a time in every API that reads their state', () => {
    const unsplit = (length: number) =>
      registry
        .filter(({ portions }) => portions !== undefined)
        .filter((api) => !needsPortions(api, { [api.portions!.list]: Array(length).fill('g') }, 0))
        .map(({ name }) => name)
    assert.ok(unsplit(3).includes('DeleteGroups'))
    assert.deepEqual([unsplit(20), unsplit(1000)], [['FindCoordinator'], []])
  })
})
