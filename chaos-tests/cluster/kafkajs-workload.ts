/**
 * A workload that uses a third-party client, kafkajs. It produces with acks=all and retries but
 * without idempotence, so duplicates are allowed. It consumes as a member of a group.
 */
import { connect } from 'node:net'
import {
  type Consumer,
  Kafka,
  type KafkaMessage,
  logLevel,
  Partitioners,
  type Producer,
} from 'kafkajs'
import type { Send } from '../checkers/history.ts'
import type { ClientContext } from '../sim/workloads/client-context.ts'
import { decodePayload, encodePayload } from '../sim/workloads/payload.ts'

export interface KafkajsWorkloadSpec {
  readonly topic: string
  readonly partitions: number
  readonly pauseMs: number
  readonly group: string
  /** Maps a node's port to the port of its proxy. */
  portOf(port: number): number
}

const REQUEST_TIMEOUT_MS = 1000
const SESSION_TIMEOUT_MS = 6000
const RETRY_BACKOFF_MS = 200
const RECORDS_MAX = 10
const PADDING_MAX = 200

/** Runs until the context is stopped. */
export async function runKafkajsWorkload(
  context: ClientContext,
  spec: KafkajsWorkloadSpec,
): Promise<void> {
  const kafka = new Kafka({
    clientId: context.name,
    brokers: [...context.bootstrap],
    logLevel: logLevel.NOTHING,
    connectionTimeout: REQUEST_TIMEOUT_MS,
    requestTimeout: REQUEST_TIMEOUT_MS,
    retry: { initialRetryTime: 50, maxRetryTime: 500, retries: 100 },
    socketFactory: ({ host, port, onConnect }) => {
      return connect({ host, port: spec.portOf(port) }, onConnect)
    },
  })
  await Promise.all([write(kafka, context, spec), read(kafka, context, spec)])
}

async function write(
  kafka: Kafka,
  context: ClientContext,
  spec: KafkajsWorkloadSpec,
): Promise<void> {
  const { recorder, random } = context
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
  await connected(context, producer)
  let sequence = 0
  while (!context.isOver) {
    const partition = random.below(spec.partitions)
    const values = Array.from(
      { length: 1 + random.below(RECORDS_MAX) },
      () => `${context.name}:${sequence++}`,
    )
    const send = recorder.begin<Send>({
      op: 'send',
      client: context.name,
      producer: context.name,
      topic: spec.topic,
      partition,
      acks: -1,
      isIdempotent: false,
      values,
      startMs: recorder.nowMs,
      outcome: 'unknown',
    })
    const messages = values.map((value) => {
      return { value: encodePayload(value, random.below(PADDING_MAX)), partition }
    })
    try {
      const [response] = await producer.send({ topic: spec.topic, acks: -1, messages })
      recorder.sent(send, Number(response?.baseOffset ?? -1))
    } catch (error) {
      recorder.failed(send, error)
    }
    await context.pause(random.below(spec.pauseMs + 1))
  }
  await producer.disconnect()
}

/** Retries, because kafkajs fails with "Broker not connected" if a node dies during Metadata. */
async function connected(context: ClientContext, producer: Producer): Promise<void> {
  while (!context.isOver) {
    try {
      await producer.connect()
      return
    } catch {
      await context.pause(RETRY_BACKOFF_MS)
    }
  }
}

async function read(
  kafka: Kafka,
  context: ClientContext,
  spec: KafkajsWorkloadSpec,
): Promise<void> {
  const { recorder } = context
  let sessions = 0
  const consumer = await consumerOf(kafka, context, spec, (topic, partition, messages) => {
    if (messages.length === 0) return
    recorder.add({
      op: 'poll',
      client: context.name,
      // kafkajs does not report position changes, so each batch is checked as its own session.
      session: `${context.name}/${++sessions}`,
      topic,
      partition,
      fromOffset: Number(messages[0]!.offset),
      toOffset: Number(messages.at(-1)!.offset) + 1,
      records: messages.map(({ offset, value }) => [Number(offset), decodePayload(value)]),
      startMs: recorder.nowMs,
      endMs: recorder.nowMs,
    })
  })
  while (!context.isOver) await context.pause(100)
  await consumer?.disconnect()
}

type OnMessages = (topic: string, partition: number, messages: readonly KafkaMessage[]) => void

/**
 * Returns a running consumer, or undefined if the run ends first. A consumer that fails to start is
 * replaced with a new one.
 */
async function consumerOf(
  kafka: Kafka,
  context: ClientContext,
  spec: KafkajsWorkloadSpec,
  onMessages: OnMessages,
): Promise<Consumer | undefined> {
  while (!context.isOver) {
    const consumer = kafka.consumer({
      groupId: spec.group,
      sessionTimeout: SESSION_TIMEOUT_MS,
      heartbeatInterval: SESSION_TIMEOUT_MS / 4,
      maxWaitTimeInMs: 200,
    })
    try {
      await consumer.connect()
      await consumer.subscribe({ topic: spec.topic, fromBeginning: true })
      await consumer.run({
        eachBatch: async ({ batch }) => onMessages(batch.topic, batch.partition, batch.messages),
      })
      return consumer
    } catch {
      await consumer.disconnect().catch(() => undefined)
      await context.pause(RETRY_BACKOFF_MS)
    }
  }
  return undefined
}
