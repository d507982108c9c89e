/** The errors of the client. `retry.ts` decides which of them are temporary. */
import { errorName } from '../../base/wire/errors.ts'

const contexts = new WeakMap<KafkaError, string>()

/** Returns the message without the name of the code. */
export const contextOf = (error: KafkaError): string => contexts.get(error) ?? error.message

/** An error code from a response, with a message such as 'UNKNOWN_TOPIC_OR_PARTITION: topic x'. */
export class KafkaError extends Error {
  override readonly name = 'KafkaError'
  readonly code: number
  /** True if the request should not be retried even though the error code is retriable. */
  readonly isFinal: boolean
  /** True if the transactional producer that threw this error rejects all later transactions. */
  readonly isProducerFinished: boolean = false
  constructor(code: number, context: string, isFinal = false) {
    super(`${errorName(code)}: ${context}`)
    this.code = code
    this.isFinal = isFinal
    contexts.set(this, context)
  }

  /** Kafka's name for the code, such as 'TOPIC_ALREADY_EXISTS'. */
  get codeName(): string {
    return errorName(this.code)
  }
}

export function hasCode(error: unknown, codes: readonly number[]): error is KafkaError {
  return error instanceof KafkaError && codes.includes(error.code)
}

/** Throws KafkaError unless `code` is 0. */
export function check(code: number, context: string): void {
  if (code !== 0) throw new KafkaError(code, context)
}

export type ClientErrorCode =
  | 'unreachable'
  | 'closed'
  | 'timeout'
  | 'unsupported'
  | 'malformed'
  | 'moved' // the leader or coordinator has changed
  | 'denied' // authentication failed
  | 'aborted' // the brokers have ended a transaction, which can be repeated
  | 'overloaded' // too many sends are unacknowledged

/** A failure for which no broker has sent an error code. */
export class ClientError extends Error {
  override readonly name = 'ClientError'
  readonly code: ClientErrorCode
  /** True if a retry cannot succeed even though the code is usually temporary. */
  readonly isFinal: boolean
  /** True if the transactional producer that threw this error rejects all later transactions. */
  readonly isProducerFinished: boolean = false
  constructor(
    code: ClientErrorCode,
    message: string,
    options?: { cause?: unknown; isFinal?: boolean },
  ) {
    super(message, options)
    this.isFinal = options?.isFinal ?? false
    this.code = code
  }
}

/** None of the known addresses has accepted a connection. */
export class NoBrokerError extends ClientError {}

/** The address of a node now belongs to another node or cluster. */
export class WrongNodeError extends ClientError {}

export function deliveryTimedOut(): ClientError {
  return new ClientError('timeout', 'the brokers did not respond within the delivery timeout')
}

/** A failed `send`. Its `cause` is a KafkaError or a ClientError. */
export class SendError extends Error {
  override readonly name = 'SendError'
  readonly code = 'send_failed'
  readonly topic: string
  /** False if none of the call's records was written, so that sending them again is safe. */
  readonly mayHaveBeenWritten: boolean
  constructor(topic: string, mayHaveBeenWritten: boolean, cause: Error) {
    const outcome = mayHaveBeenWritten ? 'records may have been written' : 'nothing was written'
    super(`failed to send to topic ${topic} (${cause.message}); ${outcome}`, { cause })
    this.topic = topic
    this.mayHaveBeenWritten = mayHaveBeenWritten
  }
}

/** A record that a codec could not decode, or for which a handler failed. See `cause`. */
export class ProcessingError extends Error {
  override readonly name = 'ProcessingError'
  readonly code: 'undecodable' | 'handler_failed'
  readonly topic: string
  readonly partition: number
  /** The offset of the record, or of the first record of a batch. */
  readonly offset: number
  constructor(
    message: string,
    at: { readonly topic: string; readonly partition: number; readonly offset: number },
    cause: unknown,
    code: ProcessingError['code'] = 'handler_failed',
  ) {
    super(message, { cause })
    this.code = code
    this.topic = at.topic
    this.partition = at.partition
    this.offset = at.offset
  }
}
