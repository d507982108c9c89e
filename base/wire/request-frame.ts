/** Encodes a request as a client sends it. */

import type { ApiSchema } from './api-schema.ts'
import { SIZE_BYTES } from './frame.ts'
import { requestHeaderCodecs } from './header.ts'
import type { Struct, Written } from './schema.ts'
import { Writer } from './writer.ts'

/** Returns the request's size, header and body, in the memory of `writer`. */
export function requestFrame<Q extends Struct, S extends Struct>(
  api: ApiSchema<Q, S>,
  version: number,
  sender: { readonly correlationId: number; readonly clientId: string | null },
  body: Written<Q>,
  writer = new Writer(),
): Buffer {
  writer.position = 0
  writer.int32(0)
  requestHeaderCodecs[api.requestHeaderVersion(version)].write(writer, {
    requestApiKey: api.key,
    requestApiVersion: version,
    correlationId: sender.correlationId,
    clientId: sender.clientId,
  })
  api.requestCodec(version).write(writer, body)
  const frame = writer.finish()
  frame.writeInt32BE(frame.length - SIZE_BYTES, 0)
  return frame
}
