/** The simulated operator, which performs each action of the plan at its scheduled time. */

import { StorageError } from '../../../base/errors.ts'
import { createPartitions } from '../../../base/wire/messages/37-create-partitions.ts'
import {
  electLeaders,
  PREFERRED_ELECTION,
  UNCLEAN_ELECTION,
} from '../../../base/wire/messages/43-elect-leaders.ts'
import { alterPartitionReassignments } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import { unregisterBroker } from '../../../base/wire/messages/64-unregister-broker.ts'
import {
  cancelRebalance,
  planRebalance,
  startRebalance,
} from '../../../libraries/client/admin/rebalance.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { check } from '../../../libraries/client/errors.ts'
import type { SimCluster, SimNode } from '../runner/cluster.ts'
import type { ClientContext } from '../workloads/client-context.ts'
import { addVoter, quorumOf, removeVoter } from '../workloads/voter-changers.ts'
import { FORCED, RECOVERED, recoverQuorum } from './disaster.ts'
import { DiskWork, type Return, type SavedFiles } from './disk-actions.ts'
import type {
  Act,
  ActStep,
  DiskAct,
  Grow,
  LoseQuorum,
  Outage,
  Rebalance,
  SetClock,
  TopicPartition,
} from './operator-actions.ts'
import type { SurvivingCopies } from './surviving-copies.ts'

export interface OperatorDeps {
  readonly cluster: SimCluster
  readonly copies: SurvivingCopies
  readonly voterIds: readonly number[]
  /** The operator's own client machine. */
  readonly context: ClientContext
  /** Registers an undo function that runs when all faults are healed. */
  untilHealed(undo: () => void): void
}

const REQUEST_MS = 2000
/** Time from SIGTERM to SIGKILL. */
const GRACE_MS = 5000
const POLL_US = 50_000
const VOTER_POLL_MS = 1000
const RECOVER_AGAIN_MS = 500
/**
 * How long the controller waits for brokers to report their logs after a metadata recovery (see
 * kafka/metadata/partitions/recovered-partitions.ts), plus time for the nodes to start.
 */
const GATHER_MS = 11_000
/** How long a node is down while a disk is put back. */
const SHORTLY_MS = 300

export class Operator {
  readonly #cluster: SimCluster
  readonly #context: ClientContext
  readonly #deps: OperatorDeps
  readonly #client: Cluster
  readonly #work: DiskWork
  readonly #inFlight = new Set<Promise<void>>()
  /** The voters listed in every node's settings. */
  #voterIds: readonly number[]
  /** After a metadata recovery, the controller waits for unknown brokers until this time. */
  gathersUntilMs = 0
  #isEnded = false
  #isHealed = false

  constructor(deps: OperatorDeps) {
    this.#deps = deps
    this.#cluster = deps.cluster
    this.#context = deps.context
    this.#client = deps.context.connect(REQUEST_MS)
    this.#work = new DiskWork(deps.copies, () => this.#cluster.nowMs)
    this.#voterIds = deps.voterIds
    deps.untilHealed(() => {
      this.#isHealed = true
    })
  }

  /** Schedules the actions, with times relative to now. */
  schedule(steps: readonly ActStep[]): void {
    for (const step of steps) {
      let saved: SavedFiles | undefined
      if (step.name === 'restore') {
        this.#after(step.ofMs, () => {
          saved = this.#work.save(this.#cluster.node(step.nodes[0]!), step)
        })
      }
      this.#after(step.atMs, () => this.#begin(step, saved))
    }
  }

  /** Waits for the actions in progress and closes the operator's client. */
  async end(): Promise<void> {
    this.#isEnded = true
    await Promise.all(this.#inFlight)
    await this.#client.close()
  }

  #after(delayMs: number, run: () => void): void {
    this.#cluster.sim.scheduler.after(delayMs * 1000, 'operator', run)
  }

  #begin(act: Act, saved: SavedFiles | undefined): void {
    if (act.name === 'move') this.#move(act, act.replicas)
    else if (act.name === 'cancel') this.#move(act, null)
    else if (act.name === 'prefer') this.#elect(act.name, PREFERRED_ELECTION, act)
    else if (act.name === 'force-leader') this.#elect(FORCED, UNCLEAN_ELECTION, act)
    else if ('throttleBytesPerSecond' in act) this.#rebalance(act)
    else if (act.name === 'grow') this.#grow(act)
    else if (act.name === 'remove-voter') this.#removeVoter(act.node)
    else if (act.name === 'add-voter') this.#addVoter(act.node)
    else if (act.name === 'set-clock') this.#setClock(act)
    else if (act.name === 'away' || act.name === 'unregister') {
      this.#takeDown(act, (nodes) => {
        this.#record('away', nodes.map(({ name }) => name).join(', '), act.forMs)
        if (act.name === 'unregister') this.#unregister(nodes[0]!.id)
      })
    } else if (act.name === 'lose-quorum') this.#loseQuorum(act)
    else this.#repair(act, saved)
  }

  /** Destroys and recovers the quorum. Healing the faults does not interrupt the recovery. */
  #loseQuorum({ name, nodes: ids, forMs }: LoseQuorum): void {
    const { nodes } = this.#cluster
    const lost = ids.map((id) => this.#cluster.node(id))
    if (this.#isHealed || nodes.some(({ isInRepair }) => isInRepair)) return
    if (!this.#deps.copies.admitDisaster(lost)) return
    for (const node of nodes) {
      node.isInRepair = true
      this.#cluster.kill(node)
    }
    for (const node of lost) this.#cluster.wipe(node)
    this.#record(name, lost.map((node) => node.name).join(', '), forMs)
    const left = nodes.filter((node) => !lost.includes(node))
    const votersBefore = this.#voterIds
    this.#track(async () => {
      const leader = await this.#recover(left, lost)
      this.#deps.copies.onRecovered(leader.id)
      this.#voterIds = [...new Set([...votersBefore, leader.id])]
      for (const node of nodes) {
        node.voterIds = lost.includes(node) ? [leader.id, node.id] : this.#voterIds
        node.diskLife++
      }
      this.#record(RECOVERED, leader.name)
      this.#after(forMs, () => {
        for (const node of nodes) node.isInRepair = false
        for (const node of nodes) this.#cluster.start(node)
        this.gathersUntilMs = this.#cluster.nowMs + GATHER_MS
        for (const node of lost) this.#addUntilItVotes(node.id)
      })
    })
  }

  /** Retries the recovery for as long as disk faults make it fail. */
  async #recover(left: readonly SimNode[], lost: readonly SimNode[]): Promise<SimNode> {
    for (;;) {
      try {
        return await recoverQuorum(left, lost)
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
        for (const node of left) this.#cluster.kill(node)
        await new Promise<void>((resolve) => this.#after(RECOVER_AGAIN_MS, resolve))
      }
    }
  }

  #addUntilItVotes(id: number): void {
    this.#after(VOTER_POLL_MS, () => {
      if (this.#isEnded) return
      this.#track(async () => {
        try {
          const { currentVoters, observers } = await quorumOf(this.#client)
          if (currentVoters.some(({ replicaId }) => replicaId === id)) {
            this.#cluster.node(id).voterIds = this.#voterIds
            return
          }
          const observer = observers.find(({ replicaId }) => replicaId === id)
          const how = { timeoutMs: REQUEST_MS, ackWhenCommitted: true }
          if (observer !== undefined) await addVoter(this.#client, observer, how)
        } catch (error) {
          if (error instanceof TypeError) throw error // a bug in the simulation
        }
        this.#addUntilItVotes(id)
      })
    })
  }

  #rebalance({ name, nodes: leavingNodes, throttleBytesPerSecond }: Rebalance): void {
    const goal = leavingNodes.length === 0 ? 'rebalance' : 'empty'
    this.#send(name, `${goal} ${leavingNodes.join(', ')}`.trim(), async () => {
      if (name === 'cancel-rebalance')
        return void (await cancelRebalance(remoteRequests(this.#client)))
      const request = { leavingNodes, joiningNodes: [], replicationFactor: 0 }
      const { moves } = await planRebalance(remoteRequests(this.#client), { ...request, goal })
      const nodes = { leavingNodes: [], joiningNodes: [] }
      await startRebalance(remoteRequests(this.#client), {
        ...nodes,
        moves,
        throttleBytesPerSecond,
      })
    })
  }

  #grow({ topic, count }: Grow): void {
    this.#send('grow', `${topic} to ${count}`, async () => {
      const topics = [{ name: topic, count, assignments: null }]
      const request = { topics, timeoutMs: REQUEST_MS, validateOnly: false }
      const response = await this.#client.request(undefined, createPartitions, request)
      check(response.results[0]?.errorCode ?? -1, topic)
    })
  }

  #removeVoter(id: number): void {
    if (!this.#deps.copies.mayRemoveVoter(id)) return
    this.#send('remove-voter', `n${id}`, async () => {
      const { currentVoters } = await quorumOf(this.#client)
      const voter = currentVoters.find(({ replicaId }) => replicaId === id)
      if (voter !== undefined) await removeVoter(this.#client, voter, REQUEST_MS)
    })
  }

  #addVoter(id: number): void {
    this.#send('add-voter', `n${id}`, async () => {
      const { observers } = await quorumOf(this.#client)
      const observer = observers.find(({ replicaId }) => replicaId === id)
      const how = { timeoutMs: REQUEST_MS, ackWhenCommitted: true }
      if (observer !== undefined) await addVoter(this.#client, observer, how)
    })
  }

  #unregister(brokerId: number): void {
    this.#send('unregister', `n${brokerId}`, async () => {
      const controller = await this.#client.controller()
      const response = await controller.request(unregisterBroker, { brokerId }, REQUEST_MS)
      check(response.errorCode, response.errorMessage ?? 'unregister')
    })
  }

  #move({ topic, partition }: TopicPartition, replicas: readonly number[] | null): void {
    const what = replicas === null ? 'back' : `to ${replicas.join(', ')}`
    this.#send(`move`, `${topic}-${partition} ${what}`, async () => {
      const partitions = [{ partitionIndex: partition, replicas }]
      const request = { timeoutMs: REQUEST_MS, topics: [{ name: topic, partitions }] }
      const response = await this.#client.request(undefined, alterPartitionReassignments, request)
      check(response.responses[0]?.partitions[0]?.errorCode ?? response.errorCode, topic)
    })
  }

  #elect(name: string, electionType: number, { topic, partition }: TopicPartition): void {
    this.#send(name, `${topic}-${partition}`, async () => {
      const topicPartitions = [{ topic, partitions: [partition] }]
      const request = { electionType, topicPartitions, timeoutMs: REQUEST_MS }
      await this.#client.request(undefined, electLeaders, request)
    })
  }

  #setClock({ name, node: id, offsetMs, forMs }: SetClock): void {
    const { host } = this.#cluster.node(id)
    this.#record(name, `n${id} by ${offsetMs} ms`, forMs)
    host.setClock(offsetMs)
    const setRight = () => host.setClock(0)
    this.#after(forMs, setRight)
    this.#deps.untilHealed(setRight)
  }

  #repair(act: DiskAct, saved: SavedFiles | undefined): void {
    this.#takeDown(act, (nodes) => {
      const { what, comesBack, isNeeded } = this.#work.do(act, nodes, saved)
      this.#record(act.name, `${nodes[0]!.name}: ${what}`, act.forMs)
      if (comesBack === undefined) return
      let isBack = false
      const comesBackOnce = () => {
        if (isBack) return 'already restored'
        isBack = true
        return comesBack()
      }
      if (isNeeded === true) {
        this.#deps.untilHealed(() => {
          if (isBack) return
          this.#cluster.kill(nodes[0]!)
          comesBackOnce()
          this.#cluster.start(nodes[0]!)
        })
      }
      const runsMs = 'runsMs' in act ? act.runsMs : SHORTLY_MS
      this.#after(act.forMs + runsMs, () => this.#comeBack(act, comesBackOnce))
    })
  }

  #comeBack(act: DiskAct, comesBack: Return): void {
    const outage = { nodes: act.nodes.slice(0, 1), forMs: SHORTLY_MS, isKilled: act.isKilled }
    this.#takeDown(outage, ([node]) => {
      this.#record(act.name, `${node!.name}: ${comesBack()}`)
    })
  }

  /** Stops the nodes and runs `work`. Restarts them after `forMs`, or when faults are healed. */
  #takeDown(
    { nodes: ids, forMs, isKilled }: Outage,
    work: (nodes: readonly SimNode[]) => void,
  ): void {
    const nodes = ids.map((id) => this.#cluster.node(id))
    // Skip the action if the faults are over or another action is using one of the nodes.
    if (this.#isHealed || nodes.some(({ isInRepair }) => isInRepair)) return
    let isOver = false
    const start = () => {
      if (isOver) return
      isOver = true
      for (const node of nodes) node.isInRepair = false
      for (const node of nodes) {
        if (!node.host.isRunning) this.#work.beforeStart(node)
        this.#cluster.start(node)
      }
    }
    this.#deps.untilHealed(start)
    for (const node of nodes) {
      node.isInRepair = true
      if (isKilled) this.#cluster.kill(node)
      else this.#cluster.stop(node, GRACE_MS)
    }
    const poll = () => {
      if (isOver) return
      if (nodes.some(({ host }) => host.isRunning)) {
        this.#cluster.sim.scheduler.after(POLL_US, 'operator', poll)
        return
      }
      work(nodes)
      this.#after(forMs, start)
    }
    poll()
  }

  /** Sends a request once, without retries, and records its success or failure in the history. */
  #send(name: string, target: string, request: () => Promise<void>): void {
    this.#track(async () => {
      try {
        await request()
        this.#record(name, target)
      } catch (error) {
        if (error instanceof TypeError) throw error // a bug in the simulation
        this.#record(`${name} failed`, `${target}: ${(error as Error).message}`)
      }
    })
  }

  #track(run: () => Promise<void>): void {
    const running = run()
    this.#inFlight.add(running)
    void running.finally(() => this.#inFlight.delete(running))
  }

  #record(name: string, target: string, forMs = 0): void {
    const { recorder } = this.#context
    recorder.add({ op: 'fault', name, target, atMs: recorder.nowMs, forMs })
  }
}
