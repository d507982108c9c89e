/**
 * Encodes Kafka messages between nodes: client requests forwarded to the controller, and the
 * inter-broker APIs. A request has the version in `peer-versions.ts`. Each message starts with its
 * API key and version, so a node of another release can decode it or reject it with a clear error.
 *
 * The format is an int16 key, an int16 version, and the message without a header. Incoming messages
 * are validated like client requests; outgoing ones have a size limit.
 */
import { FORWARD_BYTES_MAX } from '../base/size-limits.ts'
import { WireError } from '../base/wire/reader.ts'
import type { Infer, Struct, Written } from '../base/wire/schema.ts'
import { Writer } from '../base/wire/writer.ts'
import type { Api } from './api/define.ts'
import { definitionOf } from './api/definitions.ts'
import { peerVersionOf } from './peer-versions.ts'

const PREFIX_BYTES = 4

export type ForwardErrorCode =
  | 'unknown' // no such key
  | 'unsupported' // a version that this release does not know, or a field that peers lack
  | 'malformed'
  | 'too-large'

export class ForwardError extends Error {
  override readonly name = 'ForwardError'
  readonly code: ForwardErrorCode
  constructor(code: ForwardErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options)
    this.code = code
  }
}

export interface ForwardedRequest {
  readonly api: Api
  /** The sender's version, which the response must use too. */
  readonly version: number
  /** Has the shape of our latest version. Byte fields are views of the decoded buffer. */
  readonly request: unknown
}

/** `level` is the cluster's `odradek.version`. Throws ForwardError 'too-large' or 'unsupported'. */
export function encodeRequest<Q extends Struct, S extends Struct>(
  api: Api<Q, S>,
  request: Written<Q>,
  level: number,
): Buffer {
  const version = peerVersionOf(api.name, level)
  const writer = begin(api.key, version)
  try {
    api.requestCodec(version).write(writer, request)
  } catch (cause) {
    if (!(cause instanceof WireError) || version === api.versions[1]) throw cause
    const message =
      `The nodes forward ${api.name} in version ${version}: ${cause.message}. ` +
      'If an upgrade is in progress, complete it and run `odradek cluster finalize`.'
    throw new ForwardError('unsupported', message, { cause })
  }
  return finish(writer, `${api.name} request`)
}

/** `own` looks up Odradek's own APIs. Throws ForwardError. */
export function decodeRequest(
  bytes: Buffer,
  own: (key: number) => Api | undefined = () => undefined,
): ForwardedRequest {
  const { key, version } = prefixOf(bytes)
  const api = definitionOf(key) ?? own(key)
  if (api === undefined) throw new ForwardError('unknown', `request for unknown API key ${key}`)
  requireVersion(api, version)
  const request = decoded(`${api.name} v${version} request`, () =>
    api.requestCodec(version).decode(bytes, PREFIX_BYTES),
  )
  return { api, version, request }
}

/** `version` is the version of the request. Throws ForwardError 'too-large'. */
export function encodeResponse<Q extends Struct, S extends Struct>(
  api: Api<Q, S>,
  version: number,
  response: Written<S>,
): Buffer {
  requireVersion(api, version)
  const writer = begin(api.key, version)
  api.responseCodec(version).write(writer, response)
  return finish(writer, `${api.name} response`)
}

/** Decodes the response to a request of `api`. Throws ForwardError. */
export function decodeResponse<Q extends Struct, S extends Struct>(
  api: Api<Q, S>,
  bytes: Buffer,
): Infer<S> {
  const { key, version } = prefixOf(bytes)
  if (key !== api.key) {
    throw new ForwardError(
      'malformed',
      `received a response with API key ${key} for a ${api.name} request`,
    )
  }
  requireVersion(api, version)
  return decoded(`${api.name} v${version} response`, () =>
    api.responseCodec(version).decode(bytes, PREFIX_BYTES),
  )
}

function begin(key: number, version: number): Writer {
  const writer = new Writer()
  writer.int16(key)
  writer.int16(version)
  return writer
}

function finish(writer: Writer, what: string): Buffer {
  if (writer.position > FORWARD_BYTES_MAX) throw tooLarge(what, writer.position)
  return writer.finish()
}

function prefixOf(bytes: Buffer): { key: number; version: number } {
  if (bytes.length > FORWARD_BYTES_MAX) throw tooLarge('forwarded message', bytes.length)
  if (bytes.length < PREFIX_BYTES) {
    throw new ForwardError('malformed', `forwarded message of ${bytes.length} bytes is too short`)
  }
  return { key: bytes.readInt16BE(0), version: bytes.readInt16BE(2) }
}

function requireVersion(api: Pick<Api, 'name' | 'versions' | 'serves'>, version: number): void {
  if (api.serves(version)) return
  const [first, last] = api.versions
  throw new ForwardError(
    'unsupported',
    `${api.name} v${version} is not supported, only v${first} to v${last}; upgrade this node ` +
      'first',
  )
}

function decoded<T>(what: string, decode: () => T): T {
  try {
    return decode()
  } catch (error) {
    if (!(error instanceof WireError)) throw error
    throw new ForwardError('malformed', `${what}: ${error.message}`, { cause: error })
  }
}

function tooLarge(what: string, bytes: number): ForwardError {
  return new ForwardError(
    'too-large',
    `${what} of ${bytes} bytes exceeds the limit of ${FORWARD_BYTES_MAX}`,
  )
}
