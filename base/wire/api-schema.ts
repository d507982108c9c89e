/**
 * The wire format of a Kafka API: its key, versions and message schemas. Clients and brokers share
 * it. The codecs of a version are compiled on first use.
 */
import { type Codec, compile } from './compile.ts'
import type { CompileOptions } from './generate.ts'
import type { Field, Infer, Struct, Written } from './schema.ts'

export interface ApiLayout<Q extends Struct, S extends Struct> {
  readonly key: number
  readonly name: string
  /** The first and last supported versions. */
  readonly versions: readonly [first: number, last: number]
  /** The range reported by ApiVersions, if it differs from `versions`. */
  readonly advertised?: readonly [first: number, last: number]
  /** The first flexible version (KIP-482), if there is one. */
  readonly flexibleSince?: number
  /** Use response header v0 even in flexible versions. Only ApiVersions does this. */
  readonly hasPlainResponseHeader?: boolean
  readonly request: Q & Field
  readonly response: S & Field
}

export interface ApiSchema<Q extends Struct = Struct, S extends Struct = Struct>
  extends ApiLayout<Q, S> {
  readonly advertised: readonly [first: number, last: number]
  serves(version: number): boolean
  isFlexible(version: number): boolean
  requestHeaderVersion(version: number): 1 | 2
  responseHeaderVersion(version: number): 0 | 1
  requestCodec(version: number): Codec<Infer<Q>, Written<Q>>
  responseCodec(version: number): Codec<Infer<S>, Written<S>>
}

export function defineApiSchema<Q extends Struct, S extends Struct>(
  layout: ApiLayout<Q, S>,
): ApiSchema<Q, S> {
  const { versions, flexibleSince = Number.POSITIVE_INFINITY } = layout
  const requests = new Map<number, Codec<Infer<Q>, Written<Q>>>()
  const responses = new Map<number, Codec<Infer<S>, Written<S>>>()
  const isFlexible = (version: number) => version >= flexibleSince
  return {
    ...layout,
    advertised: layout.advertised ?? versions,
    serves: (version) => version >= versions[0] && version <= versions[1],
    isFlexible,
    requestHeaderVersion: (version) => (isFlexible(version) ? 2 : 1),
    responseHeaderVersion: (version) =>
      isFlexible(version) && layout.hasPlainResponseHeader !== true ? 1 : 0,
    requestCodec: (version) =>
      codecOf(requests, layout.request, { version, isFlexible: isFlexible(version) }),
    responseCodec: (version) =>
      codecOf(responses, layout.response, {
        version,
        isFlexible: isFlexible(version),
        isTrusted: true,
      }),
  }
}

function codecOf<S extends Struct>(
  compiled: Map<number, Codec<Infer<S>, Written<S>>>,
  schema: S & Field,
  options: CompileOptions,
): Codec<Infer<S>, Written<S>> {
  let codec = compiled.get(options.version)
  if (codec === undefined) {
    codec = compile(schema, options)
    compiled.set(options.version, codec)
  }
  return codec
}
