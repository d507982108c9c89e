/**
 * Tests one invalid request or one fault at a time, and checks its effect and what is logged.
 * busy-cluster.ts verifies after each test that no acknowledged record was lost.
 */
import assert from 'node:assert/strict'
import {
  FENCED_LEADER_EPOCH,
  NOT_LEADER_OR_FOLLOWER,
  UNKNOWN_LEADER_EPOCH,
} from '../../../base/wire/errors.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import { describeQuorum } from '../../../base/wire/messages/55-describe-quorum.ts'
import { unregisterBroker } from '../../../base/wire/messages/64-unregister-broker.ts'
import { addRaftVoter } from '../../../base/wire/messages/80-add-raft-voter.ts'
import { removeRaftVoter } from '../../../base/wire/messages/81-remove-raft-voter.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { filesBelow } from '../faults/corruption.ts'
import { segmentsOf } from '../observers/disk-contents.ts'
import { PEER_PORT, type SimNode } from '../runner/cluster.ts'
import { BusyCluster, type BusyOptions, TOPIC } from './busy-cluster.ts'

const DAY_MS = 86_400_000
/** Covers a broker session, the leader's grace period, one poll and a reconnect. */
const READERS_MOVE_MS = 8000

/** A ListOffsets request. */
const LIST_OFFSETS = {
  replicaId: -1,
  isolationLevel: 0,
  topics: [{ name: TOPIC, partitions: [{ partitionIndex: 0, timestamp: -1 }] }],
  timeoutMs: 1000,
}

const QUORUM = {
  topics: [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }],
}

function day(
  name: string,
  scenario: (day: BusyCluster) => Promise<void>,
  options?: BusyOptions,
): void {
  it(name, async () => {
    await BusyCluster.play(name, scenario, options)
  })
}

const voters = (...ids: number[]): Readonly<Record<string, string>> => ({
  'controller.quorum.voters': ids.map((id) => `${id}@n${id}:${PEER_PORT}`).join(','),
})

async function leavesAndReturns(
  day: BusyCluster,
  node: SimNode,
  repair: () => void,
): Promise<void> {
  await day.until('it is out of the ISR', () => !day.partition().isr.includes(node.id))
  await day.expectProgress()
  repair()
  await day.until('it is in the ISR again', () => day.partition().isr.includes(node.id))
}

describe('chaos-tests/sim: bad requests', () => {
  day('a follower rejects requests and names the leader', async (day) => {
    const node = day.followers[0]!
    for (const acks of [-1, 1]) {
      const { errorCode, currentLeader } = await day.ask(day.produceAt(node, acks))
      assert.equal(errorCode, NOT_LEADER_OR_FOLLOWER)
      const { leader: leaderId, leaderEpoch } = day.partition()
      assert.deepEqual(currentLeader, { leaderId, leaderEpoch })
    }
    const offsets = await day.ask(day.client.request(node.id, listOffsets, LIST_OFFSETS))
    assert.equal(offsets.topics[0]!.partitions[0]!.errorCode, NOT_LEADER_OR_FOLLOWER)
    await day.says(node.id, /^info .*request\.misdirected.*NOT_LEADER_OR_FOLLOWER/)
  })

  day('a stale or future leader epoch is rejected (KIP-320)', async (day) => {
    const first = day.leader
    day.cluster.stop(first)
    await day.until('another leads', () => day.partition().leaderEpoch > 0 && day.leader !== first)
    const node = day.leader
    const partition = day.partition()
    for (const [epoch, error] of [
      [partition.leaderEpoch - 1, FENCED_LEADER_EPOCH],
      [partition.leaderEpoch + 1, UNKNOWN_LEADER_EPOCH],
    ] as const) {
      const asked = { partition: 0, currentLeaderEpoch: epoch, fetchOffset: 0 }
      const partitions = [{ ...asked, partitionMaxBytes: 1000 }]
      const topics = [{ topic: TOPIC, topicId: day.topicId, partitions }]
      const rest = { forgottenTopicsData: [], rackId: '', isolationLevel: 0, sessionId: 0 }
      const body = { ...rest, maxWaitMs: 0, minBytes: 1, topics }
      const response = await day.ask(day.client.request(node.id, fetch, body))
      assert.equal(response.responses[0]!.partitions[0]!.errorCode, error)
    }
    await day.says(node.id, /^info .*request\.misdirected.*_LEADER_EPOCH/)
    day.cluster.start(first)
  })

  day('a broker with a stale broker epoch registers again', async (day) => {
    const node = day.followers.find((one) => one !== day.cluster.controller())!
    const epoch = () => day.cluster.controller()?.running?.quorum.image.brokers.get(node.id)?.epoch
    const before = epoch()
    const response = await day.ask(
      day.client.request(undefined, unregisterBroker, { brokerId: node.id }),
    )
    assert.equal(response.errorCode, 0)
    await day.says(node.id, /^warn .*broker\.registration_lost/)
    await day.until('it has a new epoch', () => (epoch() ?? -1) > before!)
    await day.runFor(2000)
    const { nodes } = day.cluster
    assert.deepEqual(
      nodes.flatMap((one) =>
        day.lines(one.id).filter((line) => /replica\.invalid_\w+_message/.test(line)),
      ),
      [],
    )
  })
})

describe('chaos-tests/sim: node and cluster identity', () => {
  day('a node that lost its directory leaves the ISR until it has caught up', async (day) => {
    const node = day.followers[0]!
    day.cluster.wipe(node)
    await leavesAndReturns(day, node, () => day.cluster.start(node))
    const controller = day.cluster.controller()!
    await day.says(controller.id, /^warn .*controller\.directories_lost/)
    await day.says(node.id, /^warn .*raft\.voter_directory_changed/)
    await day.until('it votes again', () => {
      return /raft\.voters_changed/.test(day.lines(node.id).join())
    })
  })

  day(
    'a second node with the same ID is rejected, and the nodes log why',
    async (day) => {
      const [, second, third, twin] = day.cluster.nodes
      day.cluster.start(twin!)
      const pattern = /^warn .*peer\.duplicate_id.* as node 1,/
      await day.says(second!.id, pattern)
      await day.says(third!.id, pattern)
      await day.says(twin!.id, /^warn .*node\.waiting_for_quorum.*node 1 is already running/)
      await day.expectProgress()
      day.cluster.kill(twin!)
    },
    {
      nodes: 4,
      startIds: [1, 2, 3],
      settingsOf: (id) => ({ ...voters(1, 2, 3), ...(id === 4 ? { 'node.id': '1' } : {}) }),
      strangerIds: [4],
    },
  )

  let isMoved = false
  day(
    'nodes of two different clusters reject each other, and both log it',
    async (day) => {
      const [first, , , other] = day.cluster.nodes
      day.cluster.start(other!)
      await day.until('the other cluster is founded', () => other!.running !== undefined)
      isMoved = true
      day.restart(other!.id)
      const pattern = /^warn .*peer\.rejected.*cluster .*controller.quorum.voters/
      await day.says(other!.id, pattern)
      await day.says(first!.id, pattern)
      await day.expectProgress()
      day.cluster.kill(other!)
    },
    {
      nodes: 4,
      startIds: [1, 2, 3],
      settingsOf: (id) => {
        if (id !== 4) return voters(1, 2, 3)
        return isMoved ? voters(1, 2, 3, 4) : voters(4)
      },
      strangerIds: [4],
    },
  )

  let isOther = false
  day(
    'a conflicting voter list is logged, and the list in the metadata log applies',
    async (day) => {
      const [first, , third] = day.cluster.nodes
      isOther = true
      day.restart(third!.id)
      const pattern = /^info .*peer\.voters_differ.*controller.quorum.voters/
      await day.says(first!.id, pattern)
      await day.says(third!.id, pattern)
      await day.expectProgress()
      const { voters: listed } = third!.running!.quorum
      assert.deepEqual(listed.map(({ nodeId }) => nodeId).sort(), [1, 2, 3])
    },
    { settingsOf: (id) => (id === 3 && isOther ? voters(1, 3) : voters(1, 2, 3)) },
  )

  day(
    'a removed voter that returns with its old settings does not disrupt the quorum',
    async (day) => {
      const fourth = day.cluster.node(4)
      const quorum = () => day.cluster.controller()!.running!.quorum
      await day.until('all vote', () => {
        return quorum().voters.every(({ directoryId }) => directoryId !== '')
      })
      const { directoryId } = quorum().voters.find(({ nodeId }) => nodeId === 4)!
      day.cluster.kill(fourth)
      await day.until(
        'another node is the controller',
        () => day.cluster.controller() !== undefined,
      )
      const gone = { clusterId: null, voterId: 4, voterDirectoryId: directoryId }
      const response = await day.ask(day.client.request(undefined, removeRaftVoter, gone))
      assert.equal(response.errorCode, 0, response.errorMessage ?? '')
      await day.says(day.cluster.controller()!.id, /^info .*raft\.voters_changed/)
      const term = quorum().leaderEpoch
      day.cluster.start(fourth)
      await day.says(fourth.id, /^info .*raft\.not_a_voter/)
      await day.runFor(10_000)
      assert.equal(quorum().leaderEpoch, term)
      assert.deepEqual(
        quorum()
          .voters.map(({ nodeId }) => nodeId)
          .sort(),
        [1, 2, 3],
      )
    },
    { nodes: 4 },
  )

  day(
    'restarted and new nodes find a controller that their settings do not list',
    async (day) => {
      const [, second, , fourth, fifth] = day.cluster.nodes
      const found = await day.ask(day.client.request(undefined, describeQuorum, QUORUM))
      const [observer] = found.topics[0]!.partitions[0]!.observers
      const added = await day.ask(
        day.client.request(undefined, addRaftVoter, {
          clusterId: null,
          timeoutMs: 3000,
          listeners: [],
          ackWhenCommitted: true,
          voterId: observer!.replicaId,
          voterDirectoryId: observer!.replicaDirectoryId!,
        }),
      )
      assert.equal(added.errorCode, 0, added.errorMessage ?? '')
      await day.giveControl(fourth!.id)
      day.cluster.stop(second!)
      await day.until('it has stopped', () => !second!.host.isRunning)
      day.cluster.start(second!)
      await day.until('it serves', () => second!.running !== undefined, 5000)
      day.cluster.start(fifth!)
      await day.until('a new one serves', () => fifth!.running !== undefined, 5000)
      await day.expectProgress()
    },
    {
      nodes: 5,
      startIds: [1, 2, 3, 4],
      // Snapshot after every record, so that the brokers' addresses are only in a snapshot.
      settings: { 'metadata.log.max.record.bytes.between.snapshots': '1' },
      settingsOf: (id) => ({
        ...voters(1, 2, 3),
        ...(id > 3 ? { 'process.roles': 'broker' } : {}),
      }),
    },
  )
})

describe('chaos-tests/sim: clock skew and pauses', () => {
  day('clocks that are a day apart cause a warning but no failure', async (day) => {
    const [first, second] = day.cluster.nodes
    first!.host.setClock(DAY_MS)
    second!.host.setClock(2 * DAY_MS)
    for (const node of day.cluster.nodes) {
      await day.until('all are in sync', () => day.partition().isr.length === 3)
      day.restart(node.id)
      await day.until('it serves', () => node.running !== undefined)
      await day.expectProgress()
    }
    await day.says(day.cluster.controller()!.id, /^warn .*clock\.skew_detected.*86400/)
  })

  day('a leader that was suspended for 5 s acknowledges nothing in its old epoch', async (day) => {
    const { leader: node } = day
    // Open the connection first, so that the requests wait in its socket until the node resumes.
    await day.ask(day.client.request(node.id, listOffsets, LIST_OFFSETS))
    node.host.freeze()
    const sent = [-1, 1].map((acks) => day.produceAt(node, acks, 20_000))
    await day.until('another leads', () => day.partition().leader > 0 && day.leader !== node)
    await day.runFor(5000)
    node.host.thaw()
    for (const response of sent) {
      assert.equal((await day.ask(response)).errorCode, NOT_LEADER_OR_FOLLOWER)
    }
    await day.says(node.id, /^warn .*node\.paused/)
  })
})

describe('chaos-tests/sim: disk and log faults', () => {
  day(
    'consumers of a leader that is cut off from its peers move to the new leader',
    async (day) => {
      const { leader: old } = day
      const world = day.cluster.clientWorld('consumer')
      const { bootstrap } = day.cluster
      const cluster = new Cluster(world, { bootstrap, clientId: 'consumer', timeoutMs: 1000 })
      const consumer = new Fetcher(cluster, { startAt: 'latest', maxWaitMs: 500 })
      await day.ask(consumer.assign([{ topic: TOPIC, partition: 0 }]))
      for (const { name } of day.cluster.nodes) {
        if (name !== old.name) day.cluster.sim.links.cut(old.name, name)
      }
      await day.until('another leads', () => day.partition().leaderEpoch > 0 && day.leader !== old)
      const after = day.leader.running!.partitions.find(TOPIC, 0)!.highWatermark
      const read = async () => {
        const records = await consumer.poll()
        return records.length > 0 ? records.at(-1)!.offset : -1
      }
      const deadlineMs = day.cluster.nowMs + READERS_MOVE_MS
      while ((await day.ask(read())) <= after) {
        assert.ok(day.cluster.nowMs < deadlineMs, 'the reader has records of the new leader')
      }
      await day.ask(cluster.close())
    },
  )

  day('a follower truncates records that the new leader does not have', async (day) => {
    const { leader: node } = day
    for (const { name } of day.cluster.nodes) {
      if (name === node.name) continue
      day.cluster.sim.links.cutOneWay(node.name, name)
      day.cluster.sim.links.cutOneWay(name, node.name)
    }
    // These acks=1 records reach no other replica, so they may be lost.
    for (let i = 0; i < 20; i++) void day.produceAt(node, 1).catch(() => {})
    await day.until('another leads', () => day.partition().leader > 0 && day.leader !== node)
    await day.runFor(2000)
    day.cluster.sim.links.healAll()
    await day.says(node.id, /^info .*"replica\.truncated"/)
  })

  day('a follower with a full disk leaves the ISR, and rejoins when it has space', async (day) => {
    const node = day.followers[0]!
    node.host.disk.quotaBytes = 0
    await leavesAndReturns(day, node, () => day.cluster.restoreDisk(node))
    await day.says(node.id, /replica\.append_rejected/)
  })

  day('a leader and controller with a full disk hands over both roles', async (day) => {
    const { leader: node } = day
    if (day.cluster.controller() !== node) await day.giveControl(node.id)
    // Give the nodes time to allocate their reserved disk space.
    await day.runFor(2000)
    node.host.disk.quotaBytes = 0
    await day.until('another leads', () => day.partition().leader > 0 && day.leader !== node)
    await day.says(node.id, /replica\.append_rejected/)
    assert.notEqual(day.cluster.controller(), node)
    await day.says(node.id, /raft\.append_rejected/)
    await day.expectProgress()
    day.cluster.restoreDisk(node)
  })

  for (const who of ['follower', 'leader'] as const) {
    day(`a ${who} whose fsync fails stays offline until it is restarted`, async (day) => {
      const node = who === 'leader' ? day.leader : day.followers[0]!
      node.host.disk.fault = (operation, path) => {
        return operation.startsWith('sync') && path.includes(`/${TOPIC}-0/`) ? 'EIO' : undefined
      }
      const pattern = /^error .*"replica\.offline".*EIO/
      await day.says(node.id, pattern)
      day.cluster.restoreDisk(node)
      await day.runFor(5000)
      assert.equal(day.partition().isr.includes(node.id), false, 'the failed fsync is not retried')
      await leavesAndReturns(day, node, () => day.restart(node.id))
      assert.equal(day.lines(node.id).filter((line) => pattern.test(line)).length, 1)
    })

    day(`a corrupt segment of a ${who} is repaired from the others`, async (day) => {
      const node = who === 'leader' ? day.leader : day.followers[0]!
      const { disk } = node.host
      await day.until('a segment is closed', () => segmentsOf(disk, TOPIC, 0).length > 1)
      disk.flip(segmentsOf(disk, TOPIC, 0)[0]!, 100)
      // On the leader a consumer finds the corruption; on a follower the scrubber does.
      if (who === 'leader') void day.readFromStart()
      await day.says(node.id, /"event":"log.corrupt_range"/)
      await day.says(node.id, /"event":"log.range_repaired"/)
    })
  }

  day(
    'a node with a corrupt log and vote replicates again, without a vote at first',
    async (day) => {
      const node = day.followers[0]!
      const { disk } = node.host
      day.cluster.kill(node)
      const path = filesBelow(disk, '/data').find((one) =>
        /__cluster_metadata-0.*\.log$/.test(one),
      )!
      for (let at = 100; at < disk.sizeOf(path); at += 100) disk.flip(path, at)
      // Corrupt the vote too. Otherwise the node would repair its log and remain a voter.
      for (const at of [20, 4116]) disk.flip('/data/quorum-state', at)
      day.cluster.start(node)
      await day.says(node.id, /^error .*metadata\.log_quarantined/)
      await day.says(node.id, /^warn .*raft\.voter_directory_changed/)
    },
  )
})
