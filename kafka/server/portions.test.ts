import assert from 'node:assert/strict'
import { realClock } from '../../base/real/clock.ts'
import { deleteGroups } from '../api/42-delete-groups.ts'
import type { Api, HandlerContext } from '../api/define.ts'
import { handleInPortions, needsPortions } from './portions.ts'

describe('kafka/server/portions', () => {
  it('sizes a portion by what its groups store', async () => {
    const api = deleteGroups as Api
    const groups = { sizeOf: (groupId: string) => (groupId.startsWith('wide') ? 100_000 : 0) }
    const context = { apiVersion: 2, broker: { groups } } as HandlerContext
    const request = { groupsNames: ['wide-1', 'a', 'wide-2', 'b', 'wide-3'] }
    assert.ok(needsPortions(api, request, context.broker))
    assert.ok(!needsPortions(api, { groupsNames: [...'abcde'] }, context.broker))
    const lengths: number[] = []
    const handle = ({ groupsNames }: typeof request) => {
      lengths.push(groupsNames.length)
      return { results: [] }
    }
    await handleInPortions(api, context, request, { clock: realClock, longestTextBytes: 6, handle })
    assert.deepEqual(lengths, [3, 2])
  })
})
