/** The handler and required ACLs of AddPartitionsToTxn. */
import { CLUSTER_NAME } from '../../base/security/acls.ts'
import {
  INVALID_REQUEST,
  NONE,
  OPERATION_NOT_ATTEMPTED,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import {
  type AddedTransaction,
  type AddPartitionsToTxnRequest,
  addPartitionsToTxn as schema,
} from '../../base/wire/messages/24-add-partitions-to-txn.ts'
import { isInternalTopic } from '../../base/wire/topic-names.ts'
import type { DataPort } from '../broker.ts'
import { defineApi } from './define.ts'

export const addPartitionsToTxn = defineApi(schema, {
  requiredAcls: {
    whole: [
      {
        to: 'clusterAction',
        on: 'cluster',
        name: (_request, { apiVersion }) => (apiVersion >= 4 ? CLUSTER_NAME : undefined),
      },
      {
        to: 'write',
        on: 'transactionalId',
        name: (request, { apiVersion }) => {
          return apiVersion < 4 ? request.v3AndBelowTransactionalId : undefined
        },
      },
    ],
    parts: [
      {
        list: 'v3AndBelowTopics',
        answers: 'resultsByTopicV3AndBelow',
        needs: [{ to: 'write', on: 'topic', name: ({ name }) => name }],
        othersGet: ({ name }, { hasTopic }) =>
          hasTopic(name) ? OPERATION_NOT_ATTEMPTED : UNKNOWN_TOPIC_OR_PARTITION,
      },
    ],
  },
  async handle(context, request) {
    const { data, transactions } = context.broker
    const asked = context.apiVersion < 4 ? [single(request)] : request.transactions
    const faultOf = (name: string, index: number) => {
      if (isOffLimits(name, context.apiVersion)) return TOPIC_AUTHORIZATION_FAILED
      return exists(data, name, index) ? undefined : UNKNOWN_TOPIC_OR_PARTITION
    }
    const errors = await Promise.all(
      asked.map((one) => {
        if (one.transactionalId === '') return INVALID_REQUEST
        const isValid = one.topics.every(({ name, partitions }) =>
          partitions.every((index) => faultOf(name, index) === undefined),
        )
        return isValid ? transactions.addPartitions(context, one) : OPERATION_NOT_ATTEMPTED
      }),
    )
    const results = asked.map(({ transactionalId, topics }, i) => ({
      transactionalId,
      topicResults: topics.map(({ name, partitions }) => ({
        name,
        resultsByPartition: partitions.map((partitionIndex) => ({
          partitionIndex,
          partitionErrorCode: faultOf(name, partitionIndex) ?? errors[i]!,
        })),
      })),
    }))
    return context.apiVersion < 4
      ? { resultsByTopicV3AndBelow: results[0]!.topicResults }
      : { errorCode: NONE, resultsByTransaction: results }
  },
  errorResponse: ({ apiVersion }, { v3AndBelowTopics }, { errorCode }) => {
    if (apiVersion >= 4) return { errorCode, resultsByTransaction: [] }
    return {
      resultsByTopicV3AndBelow: v3AndBelowTopics.map(({ name, partitions }) => ({
        name,
        resultsByPartition: partitions.map((partitionIndex) => {
          return { partitionIndex, partitionErrorCode: errorCode }
        }),
      })),
    }
  },
})

function single(request: AddPartitionsToTxnRequest): AddedTransaction {
  return {
    transactionalId: request.v3AndBelowTransactionalId,
    producerId: request.v3AndBelowProducerId,
    producerEpoch: request.v3AndBelowProducerEpoch,
    verifyOnly: false,
    topics: request.v3AndBelowTopics,
  }
}

/**
 * As in Kafka, clients cannot add internal topics to a transaction. Brokers (v4 and later) may add
 * `__consumer_offsets` on behalf of a group.
 */
function isOffLimits(topic: string, apiVersion: number): boolean {
  return isInternalTopic(topic) && (apiVersion < 4 || topic !== '__consumer_offsets')
}

function exists(data: DataPort, name: string, index: number): boolean {
  return index >= 0 && index < (data.topic(name)?.partitionCount ?? 0)
}
