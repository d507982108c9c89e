/** Handles DescribeQuorum, AddRaftVoter and RemoveRaftVoter on the metadata quorum's leader. */

import {
  DUPLICATE_VOTER,
  INCONSISTENT_CLUSTER_ID,
  INVALID_REQUEST,
  NONE,
  REQUEST_TIMED_OUT,
  VOTER_NOT_FOUND,
} from '../../../base/wire/errors.ts'
import type { DescribeQuorumResponse } from '../../../base/wire/messages/55-describe-quorum.ts'
import type {
  AddRaftVoterRequest,
  AddRaftVoterResponse,
} from '../../../base/wire/messages/80-add-raft-voter.ts'
import type {
  RemoveRaftVoterRequest,
  RemoveRaftVoterResponse,
} from '../../../base/wire/messages/81-remove-raft-voter.ts'
import type { Settings } from '../../config/settings.ts'
import {
  type MetadataQuorum,
  ProposalRefusedError,
  QuorumTimeoutError,
  type ReplicaDescription,
  type VoterKey,
} from './quorum.ts'

const METADATA_TOPIC = '__cluster_metadata'

export class QuorumRequests {
  readonly #quorum: MetadataQuorum
  readonly #settings: () => Settings

  constructor(quorum: MetadataQuorum, settings: () => Settings) {
    this.#quorum = quorum
    this.#settings = settings
  }

  async describeQuorum(): Promise<DescribeQuorumResponse> {
    const { leaderId, leaderEpoch, highWatermark, voters, observers } = this.#quorum.describe()
    return {
      errorCode: NONE,
      errorMessage: null,
      topics: [
        {
          topicName: METADATA_TOPIC,
          partitions: [
            {
              partitionIndex: 0,
              errorCode: NONE,
              errorMessage: null,
              leaderId,
              leaderEpoch,
              highWatermark,
              currentVoters: voters.map(stateOf),
              observers: observers.map(stateOf),
            },
          ],
        },
      ],
      nodes: this.#nodes(),
    }
  }

  /**
   * The new voter must already replicate the log as an observer with this directory ID (KIP-853).
   */
  async addRaftVoter(request: AddRaftVoterRequest): Promise<AddRaftVoterResponse> {
    const { voterId, voterDirectoryId, clusterId } = request
    const foreign = this.#foreign(clusterId)
    if (foreign !== undefined) return foreign
    const { voters, observers } = this.#quorum.describe()
    if (voters.some((one) => one.nodeId === voterId)) {
      return errorResponse(DUPLICATE_VOTER, `node ${voterId} is already a voter`)
    }
    const isKnown = observers.some(
      (one) => one.nodeId === voterId && one.directoryId === voterDirectoryId,
    )
    if (!isKnown) {
      const message =
        `node ${voterId} with directory ID ${voterDirectoryId} is not an observer of the quorum: ` +
        'start it before adding it'
      return errorResponse(INVALID_REQUEST, message)
    }
    return this.#change([...voters, { nodeId: voterId, directoryId: voterDirectoryId }])
  }

  async removeRaftVoter(request: RemoveRaftVoterRequest): Promise<RemoveRaftVoterResponse> {
    const { voterId, voterDirectoryId, clusterId } = request
    const foreign = this.#foreign(clusterId)
    if (foreign !== undefined) return foreign
    const { voters } = this.#quorum.describe()
    const isIt = (one: VoterKey) => one.nodeId === voterId && one.directoryId === voterDirectoryId
    if (!voters.some(isIt)) {
      const message = `node ${voterId} with directory ID ${voterDirectoryId} is not a voter`
      return errorResponse(VOTER_NOT_FOUND, message)
    }
    if (voters.length === 1)
      return errorResponse(
        INVALID_REQUEST,
        `cannot remove node ${voterId}, which is the last voter`,
      )
    return this.#change(voters.filter((one) => !isIt(one)))
  }

  /** Returns the registered controller listener of each node. */
  #nodes() {
    const names = this.#settings().list('controller.listener.names')
    return [...this.#quorum.image.brokers.values()].flatMap(({ id: nodeId, endpoints }) => {
      const found = endpoints.find((one) => names.includes(one.name))
      if (found === undefined) return []
      const { name, host, port } = found
      return [{ nodeId, listeners: [{ name, host, port }] }]
    })
  }

  #foreign(clusterId: string | null): { errorCode: number; errorMessage: string } | undefined {
    const own = this.#quorum.image.clusterId
    if (clusterId === null || clusterId === own) return undefined
    return errorResponse(
      INCONSISTENT_CLUSTER_ID,
      `cluster ID ${clusterId} does not match this cluster's ID ${own}`,
    )
  }

  async #change(voters: readonly VoterKey[]) {
    try {
      await this.#quorum.changeVoters(
        voters.map(({ nodeId, directoryId }) => ({ nodeId, directoryId })),
      )
      return { errorCode: NONE, errorMessage: null }
    } catch (error) {
      if (error instanceof ProposalRefusedError)
        return errorResponse(INVALID_REQUEST, error.message)
      if (error instanceof QuorumTimeoutError)
        return errorResponse(REQUEST_TIMED_OUT, error.message)
      throw error
    }
  }
}

function errorResponse(errorCode: number, errorMessage: string) {
  return { errorCode, errorMessage }
}

function stateOf({
  nodeId,
  directoryId,
  logEndOffset,
  lastFetchMs,
  lastCaughtUpMs,
}: ReplicaDescription) {
  return {
    replicaId: nodeId,
    replicaDirectoryId: directoryId,
    logEndOffset,
    lastFetchTimestamp: lastFetchMs,
    lastCaughtUpTimestamp: lastCaughtUpMs,
  }
}
