/** Compares the transaction APIs, including each error case. */

import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { findCoordinator } from '../../../base/wire/messages/10-find-coordinator.ts'
import { initProducerId } from '../../../base/wire/messages/22-init-producer-id.ts'
import { addPartitionsToTxn } from '../../../base/wire/messages/24-add-partitions-to-txn.ts'
import { addOffsetsToTxn } from '../../../base/wire/messages/25-add-offsets-to-txn.ts'
import { endTxn } from '../../../base/wire/messages/26-end-txn.ts'
import { txnOffsetCommit } from '../../../base/wire/messages/28-txn-offset-commit.ts'
import { describeTransactions } from '../../../base/wire/messages/65-describe-transactions.ts'
import { TRANSACTION_KEY } from '../../../libraries/client/coordinator.ts'
import { type Side, versionsOf } from './side.ts'
import { NO_SUCH_ID } from './topics.ts'

const TOPIC = 'tx'
const GROUP_KEY = 0
const TIMEOUT = { transactionTimeoutMs: 60_000 }
/** The newest version in which clients add partitions to a transaction explicitly. */
const BY_CLIENTS = 3
const TRANSACTIONAL_SINCE = 3
const BY_NAME = 12

interface Producer {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
}

/** Initializes a producer, which fences any earlier one with this transactional ID. */
async function begin(side: Side, transactionalId: string): Promise<Producer> {
  const made = { producerId: -1, producerEpoch: -1 }
  const isMade = async () => {
    // A producer that alternated between two connections would have its requests rejected as late.
    const response = await side.probe(initProducerId, { transactionalId, ...TIMEOUT }, 'main')
    Object.assign(made, { producerId: response.producerId, producerEpoch: response.producerEpoch })
    return response.errorCode === 0
  }
  await side.until(isMade, `a producer of ${transactionalId}`)
  return { transactionalId, ...made }
}

/** Waits until the markers of the last transaction have reached all partitions. */
async function settle(side: Side, id: string): Promise<void> {
  const isSettled = async () => {
    const { transactionStates } = await side.probe(describeTransactions, { transactionalIds: [id] })
    return !(transactionStates[0]?.transactionState ?? '').startsWith('Prepare')
  }
  await side.until(isSettled, `the end of ${id}`)
}

const partitionsOf = (producer: Producer, name = TOPIC, partition = 0) => ({
  v3AndBelowTransactionalId: producer.transactionalId,
  v3AndBelowProducerId: producer.producerId,
  v3AndBelowProducerEpoch: producer.producerEpoch,
  v3AndBelowTopics: [{ name, partitions: [partition] }],
})

/** Opens a transaction as a client does under transaction version 1. */
async function add(side: Side, producer: Producer, label: string): Promise<void> {
  await side.ask(label, [addPartitionsToTxn, BY_CLIENTS], partitionsOf(producer))
}

const others = (producer: Producer): Readonly<Record<string, Producer>> => ({
  'of nobody': { ...producer, transactionalId: `${producer.transactionalId}-nobody` },
  'without an id': { ...producer, transactionalId: '' },
  'of another producer': { ...producer, producerId: producer.producerId + 1000 },
  'in a later epoch': { ...producer, producerEpoch: producer.producerEpoch + 1 },
  'in an earlier epoch': { ...producer, producerEpoch: producer.producerEpoch - 1 },
})

/** Initializes the transactional ID twice, so that an earlier epoch exists. */
async function second(side: Side, id: string): Promise<Producer> {
  await begin(side, id)
  return begin(side, id)
}

export async function transactions(side: Side): Promise<void> {
  await side.makeTopics([{ name: TOPIC, partitions: 2 }])
  for (const keyType of [GROUP_KEY, TRANSACTION_KEY]) {
    const isFound = async () => {
      const response = await side.probe(findCoordinator, { coordinatorKeys: ['any'], keyType })
      return response.coordinators[0]?.errorCode === 0
    }
    await side.until(isFound, 'a coordinator')
  }
  await begin(side, 'first')
  await opening(side)
  await adding(side)
  await ending(side)
  await committingOffsets(side)
  await writing(side)
}

async function opening(side: Side): Promise<void> {
  for (const at of versionsOf(initProducerId)) {
    const transactionalId = `v${at[1]}-init`
    const asked = { transactionalId, ...TIMEOUT }
    await side.ask('time above the limit', at, { ...asked, transactionTimeoutMs: 900_001 })
    await side.ask('no time', at, { ...asked, transactionTimeoutMs: 0 })
    await side.ask('first', at, asked)
    const producer = await second(side, transactionalId)
    if (at[1] < 3) continue
    for (const [label, { producerId, producerEpoch }] of Object.entries(others(producer))) {
      if (label.includes('id') || label.includes('nobody')) continue
      await side.ask(label, at, { ...asked, producerId, producerEpoch })
    }
    const { producerId, producerEpoch } = producer
    await side.ask('the next epoch', at, { ...asked, producerId, producerEpoch })
    await side.ask('the same again', at, { ...asked, producerId, producerEpoch })
    await side.ask('half of who it was', at, { ...asked, producerId })
  }
}

async function adding(side: Side): Promise<void> {
  for (const at of versionsOf(addPartitionsToTxn).filter(([, version]) => version <= BY_CLIENTS)) {
    const producer = await second(side, `v${at[1]}-add`)
    for (const [label, other] of Object.entries(others(producer))) {
      await side.ask(label, at, partitionsOf(other))
    }
    await side.ask('an unknown topic', at, partitionsOf(producer, 'nope'))
    await side.ask('an unknown partition', at, partitionsOf(producer, TOPIC, 9))
    await side.ask('well', at, partitionsOf(producer))
    await side.ask('again', at, partitionsOf(producer))
  }
  for (const at of versionsOf(addOffsetsToTxn)) {
    const producer = await second(side, `v${at[1]}-add-offsets`)
    for (const [label, other] of Object.entries(others(producer))) {
      await side.ask(label, at, { ...other, groupId: 'g' })
    }
    await side.ask('no group', at, { ...producer, groupId: '' })
    await side.ask('well', at, { ...producer, groupId: 'g' })
  }
}

async function ending(side: Side): Promise<void> {
  for (const at of versionsOf(endTxn)) {
    for (const committed of [true, false]) {
      const end = committed ? 'commit' : 'abort'
      const id = `v${at[1]}-${end}`
      const producer = await second(side, id)
      await side.ask(`${end} of what never began`, at, { ...producer, committed })
      await settle(side, id)
      const next = await begin(side, id)
      await add(side, next, `before a ${end} in ${at[1]}`)
      for (const [label, other] of Object.entries(others(next))) {
        await side.ask(`${end} ${label}`, at, { ...other, committed })
      }
      await side.ask(end, at, { ...next, committed })
      await settle(side, id)
      await side.ask(`${end}, again`, at, { ...next, committed })
      await side.ask(`${end}, then the other`, at, { ...next, committed: !committed })
      await add(side, next, `after a ${end} in ${at[1]}`)
    }
  }
}

async function committingOffsets(side: Side): Promise<void> {
  const partitions = [{ partitionIndex: 0, committedOffset: 1, committedMetadata: '' }]
  const topics = [{ name: TOPIC, topicId: side.topicId(TOPIC), partitions }]
  for (const at of versionsOf(txnOffsetCommit)) {
    const groupId = `v${at[1]}-tx-group`
    const producer = await second(side, `v${at[1]}-offsets`)
    await side.ask('before the group is in it', at, { ...producer, groupId, topics })
    await side.ask(`for ${groupId}`, [addOffsetsToTxn, 3], { ...producer, groupId })
    await side.ask('no group', at, { ...producer, groupId: '', topics })
    if (at[1] >= 3) {
      const member = { generationIdOrMemberEpoch: 3, memberId: 'gone' }
      await side.ask('of a group that is gone', at, { ...producer, groupId, topics, ...member })
    }
    await side.ask('well', at, { ...producer, groupId, topics })
    const unknown = [{ name: 'nope', topicId: NO_SUCH_ID, partitions }]
    await side.ask('an unknown topic', at, { ...producer, groupId, topics: unknown })
    const { producerEpoch } = producer
    const older = { ...producer, producerEpoch: producerEpoch - 1 }
    await side.ask('in an earlier epoch', at, { ...older, groupId, topics })
  }
}

async function writing(side: Side): Promise<void> {
  const versions = versionsOf(produce).filter(([, version]) => {
    return version >= TRANSACTIONAL_SINCE && version <= BY_NAME
  })
  for (const at of versions) {
    const id = `v${at[1]}-write`
    const producer = await second(side, id)
    const write = (label: string, who: Producer, transactionalId: string | null, sequence = 0) => {
      const { producerId, producerEpoch } = who
      const identity = { producerId, producerEpoch, baseSequence: sequence }
      const record = { timestampMs: Date.now(), key: null, value: Buffer.from('v') }
      const records = encodeBatch([record], { ...identity, isTransactional: true })
      const topicData = [{ name: TOPIC, partitionData: [{ index: 1, records }] }]
      return side.ask(label, at, { transactionalId, acks: -1, timeoutMs: 10_000, topicData })
    }
    await write('without an id', producer, null)
    await write('in an earlier epoch', { ...producer, producerEpoch: 0 }, id)
    await write('in a later epoch', { ...producer, producerEpoch: 7 }, id)
    await write('of another producer', { ...producer, producerId: producer.producerId + 999 }, id)
    await write('of nobody', producer, `${id}-nobody`)
    await write('without a transaction', producer, id)
    await side.ask(`an end in ${at[1]}`, [endTxn, 4], { ...producer, committed: false })
    await settle(side, id)
    await write('after the end', producer, id, 1)
    await side.ask(`the last end in ${at[1]}`, [endTxn, 4], { ...producer, committed: false })
  }
}
