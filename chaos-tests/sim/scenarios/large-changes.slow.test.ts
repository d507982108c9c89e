/** Metadata changes close to the size limit, on a cluster of three voters. */
import assert from 'node:assert/strict'
import { METADATA_CHANGE_BYTES_MAX } from '../../../base/size-limits.ts'
import { INVALID_REQUEST, NONE } from '../../../base/wire/errors.ts'
import { createAcls } from '../../../base/wire/messages/30-create-acls.ts'
import { Operated } from './operated-cluster.ts'

/** Enough to keep each principal below the limit on long names. */
const ACL_COUNT = 1200
const TOPIC = 2
const LITERAL = 3
const READ = 3
const ALLOW = 3

/** Sends one CreateAcls request, which is one atomic change, of slightly more than `sizeBytes`. */
async function createLongAcls(all: Operated, nodeId: number, sizeBytes: number) {
  const creations = Array.from({ length: ACL_COUNT }, (_, index) => ({
    resourceType: TOPIC,
    resourceName: 't',
    resourcePatternType: LITERAL,
    principal: `User:${index}`.padEnd(Math.floor(sizeBytes / ACL_COUNT), 'x'),
    host: '*',
    operation: READ,
    permissionType: ALLOW,
  }))
  const { results } = await all.withClient(async (client) => {
    await client.controller()
    return client.request(nodeId, createAcls, { creations })
  })
  return [...results]
}

const OPTIONS = {
  nodes: 3,
  settingsOf: () => ({
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': 'User:ANONYMOUS',
  }),
}

describe('chaos-tests/sim: large metadata changes', () => {
  it('replicates a change just below the limit over 80 ms, without an election', async () => {
    const scenario = async (all: Operated) => {
      for (const id of [1, 2]) all.setDistance(id, 80)
      const { quorum } = all.cluster.controller()!.running!
      const { leaderEpoch } = quorum
      const followerId = (all.cluster.controller()!.id % 3) + 1
      const results = await createLongAcls(all, followerId, METADATA_CHANGE_BYTES_MAX - 131_072)
      assert.deepEqual(new Set(results.map(({ errorCode }) => errorCode)), new Set([NONE]))
      await all.make('orders', [1, 2, 3])
      assert.equal(quorum.leaderEpoch, leaderEpoch)
    }
    await Operated.play('large change', scenario, OPTIONS)
  })

  it('rejects a change above the limit on every node, and accepts the next one', async () => {
    const scenario = async (all: Operated) => {
      const controllerId = all.cluster.controller()!.id
      for (const nodeId of [controllerId, (controllerId % 3) + 1]) {
        // The request is within the size limit, but its metadata records exceed the limit, because
        // each record adds an ID and a header.
        const [first] = await createLongAcls(all, nodeId, METADATA_CHANGE_BYTES_MAX - 24_000)
        assert.equal(first!.errorCode, INVALID_REQUEST)
        assert.ok(first!.errorMessage?.includes(String(METADATA_CHANGE_BYTES_MAX)))
      }
      await all.says(controllerId, /metadata\.change_too_large/)
      await all.make('orders', [1, 2, 3])
    }
    await Operated.play('too large change', scenario, OPTIONS)
  })
})
