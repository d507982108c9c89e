import assert from 'node:assert/strict'
import { createTopics } from '../../api/19-create-topics.ts'
import { deleteTopics } from '../../api/20-delete-topics.ts'
import { createPartitions } from '../../api/37-create-partitions.ts'
import { alterClientQuotas } from '../../api/49-alter-client-quotas.ts'
import type { Api } from '../../api/define.ts'
import type { Caller } from '../../control.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'

const ZERO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA'

describe('kafka/metadata/controller/mutation-quotas', () => {
  let fixture: ControllerFixture

  /** The quota is two partitions per second, which allows a burst of 22. */
  beforeEach(async () => {
    fixture = await ControllerFixture.start()
    const entity = [{ entityType: 'user', entityName: 'ann' }]
    const ops = [{ key: 'controller_mutation_rate', value: 2, remove: false }]
    const request = { entries: [{ entity, ops }], validateOnly: false }
    await fixture.complete(fixture.controller.ask(alterClientQuotas, request))
  })

  const by = ({ key }: Api<never, never>, apiVersion: number, user = 'ann'): Caller => {
    const client = { principal: `User:${user}`, clientId: 'x', clientHost: '10.0.0.1' }
    return { ...client, apiKey: key, apiVersion }
  }
  const create = async (sizes: Record<string, number>, version = 7, user?: string) => {
    const topics = Object.entries(sizes).map(([name, numPartitions]) => {
      return { name, numPartitions, replicationFactor: 1, assignments: [], configs: [] }
    })
    const caller = by(createTopics as never, version, user)
    const asked = { topics, timeoutMs: 1000, validateOnly: false }
    const result = await fixture.complete(fixture.controller.ask(createTopics, asked, caller))
    return [[...result.topics].map(({ errorCode }) => errorCode), result.throttleTimeMs ?? 0]
  }

  it('rejects the topics after the one that exceeds the quota, with a throttle time', async () => {
    assert.deepEqual(await create({ a: 20, b: 6, c: 1 }), [[0, 0, 89], 2000])
    assert.deepEqual(await create({ d: 50 }, 7, 'bob'), [[0], 0], 'others have no quota')
    await fixture.scheduler.runFor(2000)
    assert.deepEqual(await create({ c: 1 }), [[0], 0])
    assert.equal(fixture.controller.mutationQuotas.throttledSeconds, 2)
  })

  it('throttles old clients instead of rejecting them', async () => {
    assert.deepEqual(await create({ a: 26, b: 2 }, 5), [[0, 0], 3000])
  })

  it('charges for deleted and added partitions, but not for invalid requests', async () => {
    await create({ a: 10 })
    assert.deepEqual((await create({ a: 1000 }))[0], [36])
    const growth = [{ name: 'a', count: 24, assignments: null }]
    const grow = { topics: growth, timeoutMs: 1000, validateOnly: false }
    const { controller } = fixture
    const grown = controller.ask(createPartitions, grow, by(createPartitions as never, 3))
    assert.equal([...(await fixture.complete(grown)).results][0]!.errorCode, 0)
    const topics = [{ name: 'a', topicId: ZERO_UUID }]
    const remove = (version: number) => {
      const caller = by(deleteTopics as never, version)
      return fixture.complete(
        controller.ask(deleteTopics, { topics, topicNames: [], timeoutMs: 1000 }, caller),
      )
    }
    const refused = await remove(5)
    assert.equal([...refused.responses][0]!.errorCode, 89)
    assert.ok(refused.throttleTimeMs! > 0 && fixture.image.topics.has('a'))
    const deleted = await remove(4)
    assert.equal([...deleted.responses][0]!.errorCode, 0)
    assert.ok(deleted.throttleTimeMs! >= 12_000 && !fixture.image.topics.has('a'))
  })
})
