/** Tests authorization on the Produce and Fetch fast paths, and the caching of its results. */
import assert from 'node:assert/strict'
import { OPERATIONS, RESOURCES } from '../../../base/security/acls.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import type { ProduceResponse } from '../../../base/wire/messages/00-produce.ts'
import type { ListOffsetsResponse } from '../../../base/wire/messages/02-list-offsets.ts'
import { produce } from '../../api/00-produce.ts'
import { fetch } from '../../api/01-fetch.ts'
import { listOffsets } from '../../api/02-list-offsets.ts'
import { deleteGroups } from '../../api/42-delete-groups.ts'
import type { Api } from '../../api/define.ts'
import type { AuthorizerPort } from '../../control.ts'
import { Unavailable } from '../../unavailable.ts'
import { batchOf, type Client, Fixture, topicId } from '../testing/fixture.ts'

const produceApi = produce as unknown as Api
const fetchApi = fetch as unknown as Api
const [OPEN, HIDDEN, MISSING] = [1, 2, 9]

class FakePort implements AuthorizerPort {
  /** Entries have the form `operation resource name`. */
  readonly granted = new Set<string>()
  changes = 0
  looks = 0

  grant(operation: keyof typeof OPERATIONS, on: keyof typeof RESOURCES, name: string): void {
    this.granted.add(`${OPERATIONS[operation]} ${RESOURCES[on]} ${name}`)
    this.changes++
  }

  epoch(): number {
    return this.changes
  }

  allows(_subject: unknown, operation: number, resourceType: number, name: string): boolean {
    this.looks++
    return this.granted.has(`${operation} ${resourceType} ${name}`)
  }

  allowsAny(): boolean {
    return false
  }

  topicOf(): undefined {
    return undefined
  }

  hasTopic(): boolean {
    return true
  }

  describe() {
    return { errorCode: 0, errorMessage: null, resources: [] }
  }
}

describe('kafka/server/auth/authorization', () => {
  let fixture: Fixture
  let authorizer: FakePort
  let client: Client

  beforeEach(async () => {
    authorizer = new FakePort()
    fixture = new Fixture({}, undefined, { authorizer })
    fixture.data.add('open', 1, topicId(OPEN))
    fixture.data.add('hidden', 1, topicId(HIDDEN))
    await fixture.start()
    client = fixture.client()
  })

  const produced = (version: number, given: { records?: Buffer; id?: string | null } = {}) => {
    const { records = batchOf(1), id: transactionalId = null } = given
    const topics = [
      ['open', OPEN],
      ['hidden', HIDDEN],
      ['missing', MISSING],
    ] as const
    client.send(produceApi, version, {
      transactionalId,
      acks: 1,
      timeoutMs: 1000,
      topicData: topics.map(([name, id]) => ({
        ...(version >= 13 ? { topicId: topicId(id) } : { name }),
        partitionData: [{ index: 0, records }],
      })),
    })
    for (const { partitions } of fixture.data.topics.values()) partitions[0]!.commit()
    fixture.clock.endTurn()
    const { responses } = client.answer(produceApi, version).body as ProduceResponse
    return responses.map(({ partitionResponses }) => partitionResponses[0]!.errorCode)
  }
  const fetched = (version: number) => {
    const names = ['open', 'hidden', 'missing']
    const { responses } = client.fetch(version, {
      ...(version < 15 && { replicaId: -1 }),
      maxWaitMs: 0,
      minBytes: 0,
      maxBytes: 1e6,
      isolationLevel: 0,
      topics: names.map((topic, at) => ({
        ...(version >= 13 ? { topicId: topicId([OPEN, HIDDEN, MISSING][at]!) } : { topic }),
        partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1e6 }],
      })),
    })
    return responses.map(({ partitions }) => partitions[0]!.errorCode)
  }

  it('allows Produce only to authorized topics, and reveals no others', () => {
    assert.deepEqual(produced(9), [29, 29, 29])
    authorizer.grant('write', 'topic', 'open')
    authorizer.grant('read', 'topic', 'hidden')
    assert.deepEqual(produced(9), [0, 29, 29])
    // As in Kafka, an unknown topic ID is reported without an authorization check.
    assert.deepEqual(produced(13), [0, 29, 100])
    assert.equal(fixture.data.topic('hidden')!.partitions[0]!.batches.length, 0)
    assert.equal(fixture.data.topic('open')!.partitions[0]!.batches.length, 2)
  })

  it('allows Fetch only from authorized topics, and reveals no others', () => {
    assert.deepEqual(fetched(11), [29, 29, 29])
    authorizer.grant('read', 'topic', 'open')
    authorizer.grant('write', 'topic', 'hidden')
    assert.deepEqual(fetched(11), [0, 29, 29])
    assert.deepEqual(fetched(13), [0, 29, 100])
  })

  it('checks the transactional ID if there are transactional records', () => {
    authorizer.grant('write', 'topic', 'open')
    const record = { timestampMs: 1_700_000_000_000, key: null, value: Buffer.from('v') }
    const producer = { producerId: 7, producerEpoch: 1, baseSequence: 0, isTransactional: true }
    const records = encodeBatch([record], producer)
    assert.deepEqual(produced(9, { records, id: 'mine' }), [53, 53, 53])
    assert.deepEqual(produced(9, { id: 'mine' }), [0, 29, 29])
  })

  it('are cached if granted, until they change', () => {
    authorizer.grant('write', 'topic', 'open')
    produced(9)
    const { looks } = authorizer
    for (let i = 0; i < 10; i++) assert.deepEqual(produced(9), [0, 29, 29])
    assert.equal(authorizer.looks, looks + 10 * 2, 'only the two denied topics are checked again')
    authorizer.granted.clear()
    authorizer.changes++
    assert.deepEqual(produced(9), [29, 29, 29])
    assert.ok(authorizer.looks > looks)
  })

  it('ends a delayed fetch when its permission is revoked', () => {
    authorizer.grant('read', 'topic', 'open')
    const waiting = {
      maxWaitMs: 1000,
      minBytes: 1,
      maxBytes: 1e6,
      isolationLevel: 0,
      topics: [
        { topic: 'open', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1e6 }] },
      ],
    }
    client.send(fetchApi, 11, { replicaId: -1, ...waiting })
    assert.equal(client.connection.answers().length, 0)
    authorizer.granted.clear()
    authorizer.changes++
    const [partition] = fixture.data.topic('open')!.partitions
    partition!.store(batchOf(1))
    partition!.commit()
    fixture.clock.endTurn()
    assert.equal(client.fetched(11).responses[0]!.partitions[0]!.errorCode, 29)
  })

  it('logs the first denial, but not its repeats', () => {
    produced(9)
    produced(9)
    fetched(11)
    const lines = fixture.logger.lines.filter(({ fields }) => fields['audit'] === 'refusal')
    assert.deepEqual(
      lines.map(({ fields }) => `${fields['operation']} ${fields['resource']} ${fields['name']}`),
      ['write', 'read'].flatMap((operation) =>
        ['open', 'hidden', 'missing'].map((name) => `${operation} topic ${name}`),
      ),
    )
    assert.equal(lines[0]!.fields['principal'], 'User:ANONYMOUS')
    assert.equal(lines[0]!.fields['host'], '127.0.0.1')
  })

  it('logs an administrative change', async () => {
    const results = [{ groupId: 'g', errorCode: 69 }]
    const groups = { deleteGroups: async () => ({ results }) }
    const guarded = new Fixture({}, undefined, { authorizer, groups })
    authorizer.grant('delete', 'group', 'g')
    await guarded.start()
    guarded.client().send(deleteGroups as unknown as Api, 1, { groupsNames: ['g'] })
    await new Promise<void>((resolve) => setImmediate(resolve))
    const [line] = guarded.logger.lines.filter(({ fields }) => fields['audit'] === 'change')
    assert.deepEqual(line?.fields, {
      event: 'audit.change_requested',
      audit: 'change',
      principal: 'User:ANONYMOUS',
      host: '127.0.0.1',
      request: 'DeleteGroups',
      names: ['g'],
      errors: ['GROUP_ID_NOT_FOUND'],
    })
  })

  it('logs a change that timed out and may have been applied', async () => {
    const groups = { deleteGroups: () => Promise.reject(new Unavailable(7, 'no answer')) }
    const guarded = new Fixture({}, undefined, { authorizer, groups })
    authorizer.grant('delete', 'group', 'g')
    await guarded.start()
    guarded.client().send(deleteGroups as unknown as Api, 1, { groupsNames: ['g'] })
    await new Promise<void>((resolve) => setImmediate(resolve))
    const [line] = guarded.logger.lines.filter(({ fields }) => fields['audit'] === 'change')
    assert.deepEqual(line?.fields['errors'], ['REQUEST_TIMED_OUT'])
  })

  it('checks all other APIs at the same gate', async () => {
    const api = listOffsets as unknown as Api
    const partitions = [{ partitionIndex: 0, timestamp: -1 }]
    client.send(api, 1, { replicaId: -1, topics: [{ name: 'open', partitions }] })
    await new Promise<void>((resolve) => setImmediate(resolve))
    fixture.clock.endTurn()
    const { topics } = client.answer(api, 1).body as ListOffsetsResponse
    assert.equal(topics[0]!.partitions[0]!.errorCode, 29)
  })
})
