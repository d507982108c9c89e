/** Codecs for response headers. The product reads and writes those in place. */
import { compile } from '../compile.ts'
import { int32, struct } from '../schema.ts'

export const responseHeader = struct({ correlationId: int32() })

export const responseHeaderCodecs = {
  0: compile(responseHeader, { version: 0, isFlexible: false }),
  1: compile(responseHeader, { version: 1, isFlexible: true }),
}
