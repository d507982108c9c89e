import assert from 'node:assert/strict'
import { RESOURCES } from '../../../base/security/acls.ts'
import { createTopics } from '../../api/19-create-topics.ts'
import { deleteTopics } from '../../api/20-delete-topics.ts'
import { allocateProducerIds } from '../../api/67-allocate-producer-ids.ts'
import type { AuthorizerPort } from '../../control.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'

const bob = {
  principal: 'User:bob',
  clientId: null,
  clientHost: '10.0.0.1',
  apiKey: createTopics.key,
  apiVersion: createTopics.versions[1],
}

describe('the controller', () => {
  it('authorizes a forwarded request again on the controller', async () => {
    let fixture: ControllerFixture
    const asked = new Set<string>()
    const authorizer: AuthorizerPort = {
      epoch: () => 0,
      allows({ principal, host }, _operation, resourceType, name) {
        asked.add(`${principal} ${host}`)
        return resourceType === RESOURCES.topic && name === 'own'
      },
      allowsAny: () => false,
      topicOf: (id) => fixture.image.topicNames.get(id),
      hasTopic: (name) => fixture.image.topics.has(name),
      describe: () => ({ errorCode: 0, errorMessage: null, resources: [] }),
    }
    fixture = await ControllerFixture.start({ authorizer })
    const { controller } = fixture
    const topic = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
    const creation = (...names: string[]) => {
      const topics = names.map((name) => ({ ...topic, name }))
      return { topics, timeoutMs: 1000, validateOnly: false }
    }
    const made = await fixture.complete(controller.ask(createTopics, creation('own', 'other'), bob))
    assert.deepEqual(
      made.topics.map(({ name, errorCode }) => [name, errorCode]),
      [
        ['own', 0],
        ['other', 29],
      ],
    )
    assert.deepEqual([...fixture.image.topics.keys()], ['own'])
    assert.deepEqual([...asked], ['User:bob 10.0.0.1'])
    // An internal request, which has no caller.
    await fixture.complete(controller.ask(createTopics, creation('other')))
    const topics = ['own', 'other'].map((name) => {
      return { name: null, topicId: fixture.image.topics.get(name)!.id }
    })
    const deletion = { topics, topicNames: [], timeoutMs: 1000 }
    const gone = await fixture.complete(controller.ask(deleteTopics, deletion, bob))
    assert.deepEqual(
      gone.responses.map(({ errorCode }) => errorCode),
      [0, 29],
    )
    assert.deepEqual([...fixture.image.topics.keys()], ['other'])
    // An API that only nodes may call.
    const ids = controller.ask(allocateProducerIds, { brokerId: 1, brokerEpoch: 1 }, bob)
    await assert.rejects(fixture.complete(ids), /inter-broker API/)
  })
})
