/** The error for compressed input that is invalid or exceeds the size limit. */

/**
 * 'corrupt': the input is invalid for its codec. 'too-large': the output would exceed the limit.
 */
export type DecompressionFault = 'corrupt' | 'too-large'

export class DecompressionError extends Error {
  override readonly name = 'DecompressionError'
  readonly fault: DecompressionFault
  constructor(fault: DecompressionFault, message: string, options?: { cause?: unknown }) {
    super(message, options)
    this.fault = fault
  }
}

export function tooLarge(codec: string, limitBytes: number): DecompressionError {
  const message = `${codec}: decompressed size exceeds ${limitBytes} bytes`
  return new DecompressionError('too-large', message)
}
