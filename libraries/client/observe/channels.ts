/** The events that the libraries publish on `node:diagnostics_channel`. */
import { channel } from 'node:diagnostics_channel'

export interface PartitionEvent {
  readonly clientId: string
  readonly topic: string
  readonly partition: number
}

/** The message of each channel, by the channel's name. */
export interface DiagnosticEvents {
  /** A batch was acknowledged, or has failed for good. The duration includes retries. */
  'odradek:produce': PartitionEvent & {
    readonly records: number
    readonly sizeBytes: number
    readonly durationMs: number
    readonly error: unknown
  }
  /** A fetch has returned, with or without records. `offset` is the next offset to fetch. */
  'odradek:fetch': PartitionEvent & {
    readonly sizeBytes: number
    readonly offset: number
    readonly endOffset: number
  }
  /** An attempt of a handler has ended. `offset` is that of the first record. */
  'odradek:process': PartitionEvent & {
    readonly offset: number
    readonly durationMs: number
    readonly error: unknown
  }
  /** A consumer group's offset was committed, or was added to a transaction. */
  'odradek:commit': PartitionEvent & { readonly group: string; readonly offset: number }
  /** A library has logged a message. */
  'odradek:log': { readonly event: string; readonly message: string } & Record<string, unknown>
}

interface Channel<Message> {
  readonly hasSubscribers: boolean
  publish(message: Message): void
}

function named<Name extends keyof DiagnosticEvents>(name: Name): Channel<DiagnosticEvents[Name]> {
  return channel(name)
}

export const PRODUCE_CHANNEL = named('odradek:produce')
export const FETCH_CHANNEL = named('odradek:fetch')
export const PROCESS_CHANNEL = named('odradek:process')
const COMMIT_CHANNEL = named('odradek:commit')
export const LOG_CHANNEL = named('odradek:log')

export function publishCommits(
  clientId: string,
  group: string,
  positions: readonly { topic: string; partition: number; offset: number }[],
): void {
  if (!COMMIT_CHANNEL.hasSubscribers) return
  for (const { topic, partition, offset } of positions) {
    COMMIT_CHANNEL.publish({ clientId, group, topic, partition, offset })
  }
}
