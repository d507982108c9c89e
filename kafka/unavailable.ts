/**
 * The error with which the control plane rejects when it depends on another node that is
 * unavailable, for example if no controller responds in time. Handlers put the error code in every
 * part of the response that has a field for it, so that clients retry.
 */
export class Unavailable extends Error {
  override readonly name = 'Unavailable'
  /** A Kafka error code. */
  readonly errorCode: number
  constructor(errorCode: number, message: string, options?: { cause?: unknown }) {
    super(message, options)
    this.errorCode = errorCode
  }
}
