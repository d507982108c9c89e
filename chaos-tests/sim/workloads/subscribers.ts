/**
 * An application that consumes with `odradek/client`: in a group under either protocol, or alone
 * with `read`. The workloads `member` and `reader` instead send the protocol's requests in orders
 * that this client never does.
 */
import { bytes, type Client, type ConsumerRecord, topic } from '../../../libraries/client/client.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import { ProcessingError } from '../../../libraries/client/errors.ts'
import type { Log } from '../../../libraries/client/observe/log.ts'
import type { ClientContext } from './client-context.ts'
import { decodePayload } from './payload.ts'

export interface SubscriberSpec {
  readonly kind: 'subscriber'
  readonly topic: string
  /** Without a group, the client reads the whole topic. */
  readonly group?: string
  /** Selects the classic protocol instead of KIP-848. */
  readonly sessionTimeoutMs?: number
  readonly concurrency: number
  readonly batch: number
  /** The longest time that a handler takes. */
  readonly pauseMs: number
  /** The longest time after which the application restarts. */
  readonly lifeMs: number
  readonly timeoutMs: number
}

/** The records of one partition from one assignment, which must have no gaps and no repeats. */
interface Session {
  readonly name: string
  readonly startMs: number
  nextOffset: number | undefined
}

type Records = readonly ConsumerRecord<unknown, Buffer>[]

const CHECK_MS = 500

export async function runSubscriber(context: ClientContext, spec: SubscriberSpec): Promise<void> {
  const { recorder, random } = context
  for (let life = 0; !context.isOver; life++) {
    const sessions = new Sessions(context, spec, life)
    const client = clientOn(context.connect(spec.timeoutMs), random, { log: sessions.log })
    let hasStopped = false
    const running = consume(context, spec, client, sessions).catch((error) => {
      if (error instanceof TypeError || error instanceof ProcessingError) throw error
      recorder.unread(context.name, error)
      hasStopped = true
    })
    const untilMs = recorder.nowMs + random.between(spec.lifeMs >> 2, spec.lifeMs)
    while (!context.isOver && !hasStopped && recorder.nowMs < untilMs) await context.pause(CHECK_MS)
    await client.close()
    await running
  }
}

async function consume(
  context: ClientContext,
  spec: SubscriberSpec,
  client: Client,
  sessions: Sessions,
): Promise<void> {
  const { group, sessionTimeoutMs, concurrency, batch } = spec
  const source = topic(spec.topic, { value: bytes })
  if (group === undefined) {
    for await (const record of client.read(source)) sessions.add(sessions.of(record), [record])
    return
  }
  const protocol = sessionTimeoutMs === undefined ? {} : { sessionTimeout: sessionTimeoutMs }
  const options = { group, concurrency, batch, ...protocol }
  const consumer = await client.consumeBatches(source, options, async (taken) => {
    const session = sessions.of(taken)
    // The records count as processed only afterwards, so a crash meanwhile must not commit them.
    await context.pause(context.random.below(spec.pauseMs + 1))
    sessions.add(session, taken.records)
  })
  await consumer.done
}

class Sessions {
  readonly #context: ClientContext
  readonly #spec: SubscriberSpec
  readonly #name: string
  readonly #startMs: number
  readonly #byPartition = new Map<string, Session>()
  #count = 0

  constructor(context: ClientContext, spec: SubscriberSpec, life: number) {
    this.#context = context
    this.#spec = spec
    this.#name = `${context.name}/${life}`
    this.#startMs = context.recorder.nowMs
  }

  readonly log: Log = (_message, { event, partitions }) => {
    if (event !== 'client.assigned') return
    for (const name of partitions as string[]) this.#begin(name, this.#context.recorder.nowMs)
  }

  of({ topic: name, partition }: { topic: string; partition: number }): Session {
    const key = `${name}-${partition}`
    return this.#byPartition.get(key) ?? this.#begin(key, this.#startMs)
  }

  add(session: Session, records: Records): void {
    const { recorder, name: client } = this.#context
    const { topic: name, group } = this.#spec
    const { partition, offset } = records[0]!
    const fromOffset = session.nextOffset ?? offset
    session.nextOffset = records.at(-1)!.offset + 1
    recorder.add({
      op: 'poll',
      client,
      session: session.name,
      ...(group !== undefined && { processedBy: group }),
      topic: name,
      partition,
      fromOffset,
      toOffset: session.nextOffset,
      records: records.map((record) => [record.offset, decodePayload(record.value)]),
      // The client may have fetched the records at any time since it got the partition.
      startMs: session.startMs,
      endMs: recorder.nowMs,
    })
  }

  #begin(key: string, startMs: number): Session {
    const session = { name: `${this.#name}/${this.#count++}`, startMs, nextOffset: undefined }
    this.#byPartition.set(key, session)
    return session
  }
}
