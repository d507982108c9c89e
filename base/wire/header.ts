/**
 * Request and response headers. The client ID is never compact, so that a broker can read the
 * header of an API version that it does not know. ApiVersions always uses response header 0.
 */
import { compile } from './compile.ts'
import { int16, int32, nullableString, struct } from './schema.ts'

export const requestHeader = struct({
  requestApiKey: int16(),
  requestApiVersion: int16(),
  correlationId: int32(),
  clientId: nullableString({ flexible: false }),
})

/** Codecs by header version. Version 2 is flexible and has tagged fields. */
export const requestHeaderCodecs = {
  1: compile(requestHeader, { version: 1, isFlexible: false }),
  2: compile(requestHeader, { version: 2, isFlexible: true }),
}
