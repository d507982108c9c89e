/** A topic name together with the codecs for its keys and values. */
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames } from '../../../base/option-names.ts'
import { type Codec, keyCodecOf } from './codec.ts'

export interface Topic<K, V> {
  readonly name: string
  /** If undefined, keys are ignored when reading and records are produced without a key. */
  readonly key: Codec<K> | undefined
  readonly value: Codec<V>
}

/** A topic to which records of these types can be written. Its own types may be wider. */
export interface Target<K, V> {
  readonly name: string
  readonly key: { readonly encode: (key: K) => Uint8Array } | undefined
  readonly value: { readonly encode: (value: V) => Uint8Array }
}

/** Declares a topic and its codecs. Without a key codec, keys are ignored. */
export function topic<K, V>(
  name: string,
  codecs: { readonly key: Codec<K>; readonly value: Codec<V> },
): Topic<K, V>
export function topic<V>(
  name: string,
  codecs: { readonly key?: undefined; readonly value: Codec<V> },
): Topic<null, V>
export function topic<K, V>(
  name: string,
  codecs: { readonly key?: Codec<K> | undefined; readonly value: Codec<V> },
): Topic<K, V> {
  checkTopicName(name)
  checkOptionNames('topic()', codecs, { key: true, value: true })
  for (const [field, codec] of Object.entries({ value: undefined, ...(codecs as object) })) {
    if (field !== 'key' || codec !== undefined) expectCodec(`the ${field} of topic ${name}`, codec)
  }
  return { name, key: codecs.key && keyCodecOf(codecs.key), value: codecs.value }
}

/** Throws UserError unless the value is a codec. `what` names the option that has it. */
export function expectCodec(what: string, value: unknown): void {
  const { encode, decode } = (value ?? {}) as Partial<Codec<unknown>>
  if (typeof encode === 'function' && typeof decode === 'function') return
  throw new UserError(`${what} must be a codec, such as string or json()`)
}

/** Throws UserError unless the value is a topic. `what` names the function that received it. */
export function expectTopic(what: string, value: unknown): void {
  const { name, value: codec } = (value ?? {}) as Partial<Topic<unknown, unknown>>
  if (typeof name === 'string' && typeof codec?.decode === 'function') return
  const shown = typeof value === 'string' ? value : 'orders'
  const example = `topic('${shown}', { key: string, value: json() })`
  throw new UserError(`${what} needs a topic with its codecs, such as ${example}`)
}

/** Throws UserError unless the value is a topic with a key codec. */
export function expectKeyed(what: string, value: { readonly key: unknown }): void {
  expectTopic(what, value)
  if (value.key === undefined) throw new UserError(`${what} needs a topic that has a key codec`)
}

/** Whether decoding can throw NotReadyError. */
export const mayWaitFor = <K, V>({ key, value }: Topic<K, V>): boolean =>
  (key?.decodeWithHeaders ?? value.decodeWithHeaders) !== undefined

const TOPIC_NAME = /^[\w.-]{1,249}$/

export function checkTopicName(name: string): void {
  if (typeof name === 'string' && TOPIC_NAME.test(name) && !/^\.\.?$/.test(name)) return
  const shown = typeof name === 'string' ? `'${name}'` : String(name)
  const rule = 'up to 249 letters, digits, dots, underscores and hyphens'
  throw new UserError(`invalid name ${shown}; use ${rule}`)
}
