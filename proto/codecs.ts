/**
 * Protobuf codecs for inter-node messages. Decoded bytes fields are zero-copy views of the input.
 */
import { assert } from '../base/assert.ts'
import type {
  FirstFrame,
  ForwardRequest,
  ForwardResponse,
  HandoverRequest,
  HandoverResponse,
  LagRequest,
  LagResponse,
  LinkReport,
  LogEndsRequest,
  LogEndsResponse,
  MetadataFilesRequest,
  MetadataFilesResponse,
  OwnersRequest,
  OwnersResponse,
  RaftFrame,
  ReadRangeRequest,
  ReadRangeResponse,
  RelayRequest,
  RelayResponse,
  SessionRequest,
  SessionResponse,
  ShareRequest,
  ShareResponse,
  StatusRequest,
  StatusResponse,
  ThroughputRequest,
  ThroughputResponse,
  TransactRequest,
  TransactResponse,
} from './generated/messages.ts'
import { definitions } from './load.ts'

/** The peer sent bytes that cannot be decoded as the expected message. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError'
}

export interface MessageCodec<T> {
  /** Encodes a message. Omitted fields take their default values. */
  encode(message: Partial<T>): Buffer
  /** Decodes a message, with defaults filled in. Throws `ProtocolError`. */
  decode(bytes: Buffer): T
}

export const firstFrame = codec<FirstFrame>('FirstFrame')
export const linkReport = codec<LinkReport>('LinkReport')
export const raftFrame = codec<RaftFrame>('RaftFrame')
export const sessionRequest = codec<SessionRequest>('SessionRequest')
export const sessionResponse = codec<SessionResponse>('SessionResponse')
export const forwardRequest = codec<ForwardRequest>('ForwardRequest')
export const forwardResponse = codec<ForwardResponse>('ForwardResponse')
export const statusRequest = codec<StatusRequest>('StatusRequest')
export const statusResponse = codec<StatusResponse>('StatusResponse')
export const throughputRequest = codec<ThroughputRequest>('ThroughputRequest')
export const throughputResponse = codec<ThroughputResponse>('ThroughputResponse')
export const relayRequest = codec<RelayRequest>('RelayRequest')
export const relayResponse = codec<RelayResponse>('RelayResponse')
export const lagRequest = codec<LagRequest>('LagRequest')
export const lagResponse = codec<LagResponse>('LagResponse')
export const ownersRequest = codec<OwnersRequest>('OwnersRequest')
export const ownersResponse = codec<OwnersResponse>('OwnersResponse')
export const handoverRequest = codec<HandoverRequest>('HandoverRequest')
export const handoverResponse = codec<HandoverResponse>('HandoverResponse')
export const logEndsRequest = codec<LogEndsRequest>('LogEndsRequest')
export const logEndsResponse = codec<LogEndsResponse>('LogEndsResponse')
export const readRangeRequest = codec<ReadRangeRequest>('ReadRangeRequest')
export const readRangeResponse = codec<ReadRangeResponse>('ReadRangeResponse')
export const metadataFilesRequest = codec<MetadataFilesRequest>('MetadataFilesRequest')
export const metadataFilesResponse = codec<MetadataFilesResponse>('MetadataFilesResponse')
export const shareRequest = codec<ShareRequest>('ShareRequest')
export const shareResponse = codec<ShareResponse>('ShareResponse')
export const transactRequest = codec<TransactRequest>('TransactRequest')
export const transactResponse = codec<TransactResponse>('TransactResponse')

interface Serializers {
  serialize(message: object): Buffer
  deserialize(bytes: Buffer): object
}

function codec<T>(name: string): MessageCodec<T> {
  let found: Serializers | undefined
  const serializers = () => {
    found ??= serializersOf(name)
    return found
  }
  return {
    encode: (message) => serializers().serialize(message),
    decode(bytes) {
      try {
        return serializers().deserialize(bytes) as T
      } catch (error) {
        throw new ProtocolError(`cannot decode ${bytes.length} bytes as ${name}`, { cause: error })
      }
    },
  }
}

function serializersOf(name: string): Serializers {
  const definition = definitions()[`odradek.${name}`]
  assert(definition !== undefined && 'serialize' in definition, `${name} is in a .proto file`)
  const { serialize, deserialize } = definition as unknown as Serializers
  return { serialize, deserialize }
}
