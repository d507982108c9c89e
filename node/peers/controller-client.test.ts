import assert from 'node:assert/strict'
import { StorageError } from '../../base/errors.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { listGroups } from '../../kafka/api/16-list-groups.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { describeQuorum } from '../../kafka/api/55-describe-quorum.ts'
import { allocateProducerIds } from '../../kafka/api/67-allocate-producer-ids.ts'
import type { FakeController } from '../../kafka/api/testing/fake-controller.ts'
import { encodeRequest } from '../../kafka/forward.ts'
import { EMPTY_IMAGE } from '../../kafka/metadata/image/image.ts'
import {
  objectToLeader,
  reportFailedReplica,
} from '../../kafka/metadata/partitions/replica-apis.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import {
  idOf,
  imageOf,
  partitionRecord,
  topicRecord,
} from '../../kafka/metadata/testing/records.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { forwardRequest, forwardResponse } from '../../proto/codecs.ts'
import { CLUSTER_FORWARD } from '../../proto/methods.ts'
import { ControllerClient, ForwardFailure } from './controller-client.ts'
import { ForwardService } from './forward-service.ts'
import { helloOf } from './hello.ts'
import { elsewhere, ScriptedQuorum } from './testing/controllers.ts'
import { realStage, type Stage, type StageNode, simStage, startNodes } from './testing/stage.ts'

interface Seat {
  readonly node: StageNode
  readonly quorum: ScriptedQuorum
  readonly client: ControllerClient
  readonly controller: FakeController
}

function seat(node: StageNode): Seat {
  const quorum = new ScriptedQuorum()
  const { clock, logger } = node.place
  const controller = elsewhere()
  const { self, peers } = node
  const client = new ControllerClient({ clock, self, peers, quorum, controller })
  const service = new ForwardService({ logger, self, quorum, controller })
  node.service.routeCall(CLUSTER_FORWARD, service.answer)
  return { node, quorum, client, controller }
}

const QUORUM = { errorCode: 0, errorMessage: null, topics: [], nodes: [] }
const PRODUCER_IDS = { errorCode: 0, producerIdStart: 5000, producerIdLen: 1000 }
const CREATE = {
  topics: [
    { name: 'a', numPartitions: 2, replicationFactor: 1, assignments: [], configs: [] },
    { name: 'b', numPartitions: 2, replicationFactor: 1, assignments: [], configs: [] },
  ],
  timeoutMs: 10_000,
  validateOnly: false,
}

/** Topic `a` with two partitions. */
const IMAGE_WITH_A = imageOf([
  topicRecord('a', idOf(1)),
  partitionRecord(idOf(1), 0),
  partitionRecord(idOf(1), 1),
])

class Scene {
  readonly stage: Stage
  readonly seats: Seat[] = []
  constructor(stage: Stage) {
    this.stage = stage
  }

  seat(id: number): Seat {
    const found = this.seats[id - 1]
    assert.ok(found !== undefined)
    return found
  }

  /** Makes node `id` the quorum leader on all nodes. */
  leads(id: number): void {
    for (const { quorum } of this.seats) quorum.leaderId = id
  }

  complete<T>(promise: Promise<T>): Promise<T> {
    return this.stage.complete(promise)
  }

  async end(): Promise<void> {
    for (const { client, node } of this.seats) {
      client.close()
      node.peers.close()
    }
    for (const { node } of this.seats) await node.end()
  }
}

for (const [name, start] of [
  ['simulated', () => simStage(SEED)],
  ['gRPC', realStage],
] as const) {
  describe(`node/peers/controller-client ${name}`, () => {
    let scene: Scene
    beforeEach(async () => {
      scene = new Scene(start())
      scene.seats.push(...(await startNodes(scene.stage, 2)).map(seat))
    })
    afterEach(() => scene.end())
    answerTests(() => scene)
    moveTests(() => scene)
    repeatTests(() => scene)
    refusalTests(() => scene)
  })
}

function answerTests(scene: () => Scene): void {
  it('uses the local controller when this node leads', async () => {
    scene().leads(1)
    const one = scene().seat(1)
    one.controller.on(allocateProducerIds, async () => PRODUCER_IDS)
    const request = { brokerId: 1, brokerEpoch: 7 }
    assert.equal(await scene().complete(one.client.ask(allocateProducerIds, request)), PRODUCER_IDS)
  })

  it('forwards to the leader and waits until this node has applied the change', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    two!.controller.on(createTopics, async ({ topics, timeoutMs }, caller) => {
      assert.deepEqual([caller, timeoutMs], [undefined, 10_000])
      two!.quorum.apply(IMAGE_WITH_A)
      return {
        topics: topics.map(({ name }) => ({
          name,
          errorCode: 0,
          errorMessage: name,
          configs: [],
        })),
      }
    })
    let isAnswered = false
    const answer = one!.client.ask(createTopics, CREATE).then((response) => {
      isAnswered = true
      return response
    })
    await scene().stage.until(() => one!.quorum.waits.length > 0)
    await scene().stage.elapse(20)
    assert.equal(isAnswered, false)
    one!.quorum.apply(IMAGE_WITH_A)
    const { topics } = await scene().complete(answer)
    assert.deepEqual(
      topics.map((topic) => [topic.name, topic.errorMessage]),
      [
        ['a', 'a'],
        ['b', 'b'],
      ],
    )
    assert.deepEqual(one!.quorum.waits, [IMAGE_WITH_A.offset])
  })

  it('forwards internal requests that are not Kafka APIs', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    const report = {
      brokerId: 1,
      brokerEpoch: 2 ** 40,
      topicId: idOf(4),
      partitionIndex: 3,
      leaderEpoch: 9,
      isCorrupt: true,
      isDropping: false,
      isFull: false,
    }
    two!.controller.on(reportFailedReplica, async (received) => {
      assert.deepEqual(received, report)
      return { errorCode: 74 }
    })
    const heard = await scene().complete(one!.client.ask(reportFailedReplica, report))
    assert.equal(heard.errorCode, 74)
    const { isCorrupt: _, isDropping: __, isFull: ___, ...objection } = report
    two!.controller.on(objectToLeader, async (received) => {
      assert.deepEqual(received, objection)
      return { errorCode: 84 }
    })
    const decided = await scene().complete(one!.client.ask(objectToLeader, objection))
    assert.equal(decided.errorCode, 84)
  })

  it('passes the client identity to a local or remote controller', async () => {
    const asked = { apiKey: describeQuorum.key, apiVersion: 2 }
    const client = { principal: 'User:ann', clientId: null, clientHost: '10.0.0.7', ...asked }
    const callers: unknown[] = []
    for (const { controller } of scene().seats) {
      controller.on(describeQuorum, async (_request, caller) => {
        callers.push(caller)
        return QUORUM
      })
    }
    for (const leader of [1, 2]) {
      scene().leads(leader)
      const asker = scene().seat(1).client
      await scene().complete(asker.ask(describeQuorum, { topics: [] }, client))
      await scene().complete(asker.ask(describeQuorum, { topics: [] }))
    }
    assert.deepEqual(callers, [client, undefined, client, undefined])
  })
}

function moveTests(scene: () => Scene): void {
  const request = { brokerId: 1, brokerEpoch: 7 }

  it('waits for a controller, and follows it', async () => {
    const [one, two] = scene().seats
    const answer = one!.client.ask(allocateProducerIds, request)
    await scene().stage.elapse(50)
    // Node 1 first believes that node 2 leads, then leads briefly itself. Finally node 2 leads.
    one!.quorum.leaderId = 2
    await scene().stage.elapse(50)
    one!.quorum.leaderId = 1
    await scene().stage.elapse(50)
    two!.controller.on(allocateProducerIds, async () => PRODUCER_IDS)
    scene().leads(2)
    assert.equal((await scene().complete(answer)).producerIdStart, 5000)
  })

  it('retries with the next controller when the first one dies before responding', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    let asked = 0
    two!.controller.on(allocateProducerIds, () => {
      asked++
      return new Promise(() => {})
    })
    const answer = one!.client.ask(allocateProducerIds, request)
    await scene().stage.until(() => asked === 1)
    two!.node.peers.close()
    await two!.node.end()
    one!.controller.on(allocateProducerIds, async () => PRODUCER_IDS)
    one!.quorum.leaderId = 1
    assert.equal((await scene().complete(answer)).producerIdStart, 5000)
  })

  it('gives up at the deadline', async () => {
    const { client } = scene().seat(1)
    const answer = client.ask(createTopics, { ...CREATE, timeoutMs: 0 })
    await assert.rejects(scene().complete(answer), (error: unknown) => {
      assert.ok(error instanceof NotLeaderError)
      assert.match(error.message, /CreateTopics .* no leader/)
      return true
    })
  })

  it('gives up when it is closed', async () => {
    const { client } = scene().seat(1)
    const answer = client.ask(allocateProducerIds, request)
    client.close()
    await assert.rejects(scene().complete(answer), NotLeaderError)
  })
}

function repeatTests(scene: () => Scene): void {
  /** The first attempt succeeds but its response is lost, so the retry sees its effect. */
  function loseFirstAnswer<T>(second: () => Promise<T>): () => Promise<T> {
    let tries = 0
    return () => {
      tries++
      if (tries > 1) return second()
      const two = scene().seat(2)
      two.quorum.apply(IMAGE_WITH_A)
      scene().seat(1).quorum.apply(IMAGE_WITH_A)
      return Promise.reject(new NotLeaderError('it led'))
    }
  }

  it('reports success when a retry finds the topics that the first attempt created', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    const exists = (name: string) => ({ name, errorCode: 36, errorMessage: 'exists', configs: [] })
    two!.controller.on(
      createTopics,
      loseFirstAnswer(async () => ({ topics: [exists('a'), exists('b')] })),
    )
    const { topics } = await scene().complete(one!.client.ask(createTopics, CREATE))
    assert.deepEqual(
      topics.map(({ name, errorCode }) => [name, errorCode]),
      [
        ['a', 0],
        ['b', 36], // This topic does not exist, so its result is left unchanged.
      ],
    )
    assert.deepEqual([topics[0]!.topicId, topics[0]!.numPartitions], [idOf(1), 2])
  })

  it('reports success when a retry misses the topics that the first attempt deleted', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    one!.quorum.apply(IMAGE_WITH_A)
    two!.quorum.apply(IMAGE_WITH_A)
    let tries = 0
    two!.controller.on(deleteTopics, async ({ topics }) => {
      tries++
      const image = { ...EMPTY_IMAGE, offset: IMAGE_WITH_A.offset + 1 }
      one!.quorum.apply(image)
      two!.quorum.apply(image)
      if (tries === 1) throw new NotLeaderError('it led')
      return {
        responses: topics.map(({ name, topicId }) => ({ name, topicId, errorCode: 3 })),
      }
    })
    const topics = ['a', 'never'].map((name) => ({ name, topicId: idOf(0) }))
    const request = { topics, topicNames: [], timeoutMs: 10_000 }
    const { responses } = await scene().complete(one!.client.ask(deleteTopics, request))
    assert.deepEqual(
      responses.map(({ name, errorCode }) => [name, errorCode]),
      [
        ['a', 0],
        ['never', 3],
      ],
    )
  })

  it('returns the response to a first attempt unchanged', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    const answer = { name: 'a', errorCode: 36, errorMessage: 'exists', configs: [] }
    two!.controller.on(createTopics, async () => ({ topics: [answer] }))
    const { topics } = await scene().complete(one!.client.ask(createTopics, CREATE))
    assert.equal(topics[0]!.errorCode, 36)
  })
}

function refusalTests(scene: () => Scene): void {
  const request = { brokerId: 1, brokerEpoch: 7 }

  it('reports that the metadata log of the controller is full', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    two!.controller.on(allocateProducerIds, () =>
      Promise.reject(new StorageError('ENOSPC', '/data', 'write')),
    )
    await assert.rejects(
      scene().complete(one!.client.ask(allocateProducerIds, request)),
      (error) => {
        assert.ok(error instanceof StorageError)
        assert.equal(error.code, 'ENOSPC')
        assert.match(error.message, /node 2/)
        return true
      },
    )
  })

  it('reports that some node does not support the change', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    two!.controller.on(allocateProducerIds, () =>
      Promise.reject(new Unavailable(35, 'Node 3 runs an old release.')),
    )
    const answer = scene().complete(one!.client.ask(allocateProducerIds, request))
    await assert.rejects(answer, { errorCode: 35, message: 'Node 3 runs an old release.' })
  })

  it('does not retry other failures', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    let tries = 0
    two!.controller.on(allocateProducerIds, () => {
      tries++
      return Promise.reject(new Error('a mistake'))
    })
    const answer = scene().complete(one!.client.ask(allocateProducerIds, request))
    await assert.rejects(answer, (error) => error instanceof ForwardFailure)
    assert.equal(tries, 1)
    assert.ok(two!.node.place.lines.some(({ level }) => level === 'error'))
  })

  it('rejects foreign nodes and malformed requests with an error message', async () => {
    scene().leads(2)
    const [one, two] = scene().seats
    two!.node.clusterId = 'cluster-b'
    const call = async (bytes: Buffer) => {
      const peer = one!.node.peers.peer(2)
      return forwardResponse.decode(await scene().complete(peer.call(CLUSTER_FORWARD, bytes, 5000)))
    }
    const stranger = { ...one!.node.self, clusterId: () => 'cluster-a' }
    for (const [bytes, sentence] of [
      [forwardRequest.encode({ hello: helloOf(stranger, 2) }), /node 1 .*cluster-a/],
      [forwardRequest.encode({}), /no handshake/],
      [Buffer.from('ffff', 'hex'), /ForwardRequest/],
    ] as const) {
      await assert.rejects(call(bytes), { code: 'denied', message: sentence })
    }
    for (const [bytes, sentence] of [
      [forwardRequest.encode({ hello: helloOf(one!.node.self, 2) }), /message of 0 bytes/],
      [forwardRequest.encode(groupsFrom(one!)), /ListGroups/],
    ] as const) {
      const response = await call(bytes)
      assert.equal(response.outcome, 'FORBIDDEN')
      assert.match(response.sentence, sentence)
    }
  })
}

/** Builds a forwarded ListGroups request, which is not a controller API. */
function groupsFrom({ node }: Seat) {
  const request = encodeRequest(listGroups, { statesFilter: [], typesFilter: [] }, 0)
  return { hello: helloOf(node.self, 2), request }
}
