/**
 * Finds the schema of a key or value: in a schema registry if the bytes have Confluent's framing,
 * and otherwise in the operator's directory. A schema that cannot be loaded fails to decode, so
 * that the reason is shown with each record.
 */
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'lossless-json'
import { avroDecoder } from './avro.ts'
import { ByteReader } from './byte-reader.ts'
import type { SchemaSources } from './jobs.ts'
import { protobufDecoder } from './protobuf.ts'

export interface Schema {
  readonly name: string
  readonly format: 'json' | 'avro' | 'protobuf'
  /** Throws if the bytes do not fit the schema. */
  decode(bytes: Buffer): unknown
}

/** Confluent's framing: a zero byte and a schema ID of four bytes. */
const FRAME_BYTES = 5
/** How long files and failed lookups are cached. A schema in a registry never changes. */
const CACHE_MS = 5000
const CACHED_MAX = 1000
const REGISTRY_TIMEOUT_MS = 2000
/** Binary data can look framed, with a different ID in each record. */
const MISSES_PER_PERIOD_MAX = 20
const REFERENCES_MAX = 100

interface RegisteredSchema {
  readonly schema: string
  readonly schemaType?: string
  readonly references?: readonly { name: string; subject: string; version: number }[]
}

const idOf = (bytes: Buffer): number =>
  bytes.length >= FRAME_BYTES && bytes[0] === 0 ? bytes.readInt32BE(1) : 0

/** Splits framed Protobuf into the path of its message type and the message. */
function protobufFrame(bytes: Buffer): { path: number[]; message: Buffer } {
  const reader = new ByteReader(bytes.subarray(FRAME_BYTES))
  const path: number[] = []
  for (let left = reader.zigzag(); left > 0n; left--) path.push(Number(reader.zigzag()))
  return { path: path.length === 0 ? [0] : path, message: reader.take(reader.leftBytes) }
}

/** Removes any framing from Protobuf. A message itself never starts with a zero byte. */
export const unframed = (bytes: Buffer): Buffer =>
  idOf(bytes) > 0 ? protobufFrame(bytes).message : bytes

function unusable(name: string, format: Schema['format'], error: unknown): Schema {
  return {
    name,
    format,
    decode() {
      throw error
    },
  }
}

export class Schemas {
  readonly #registered = new Map<number, Schema>()
  /** The files, and the IDs that could not be loaded, in the current period. */
  readonly #files = new Map<string, Schema | undefined>()
  readonly #misses = new Map<number, Schema | undefined>()
  #outage: Schema | undefined
  #periodEndsMs = 0

  /** Returns a function that finds the schema for the keys or values of a topic. */
  async finderOf(
    { directory, registryUrl }: SchemaSources,
    subject: string,
  ): Promise<(bytes: Buffer) => Schema | undefined | Promise<Schema | undefined>> {
    if (performance.now() > this.#periodEndsMs) {
      this.#files.clear()
      this.#misses.clear()
      this.#outage = undefined
      this.#periodEndsMs = performance.now() + CACHE_MS
    }
    if (directory !== null && !this.#files.has(subject)) {
      this.#files.set(subject, await fromDirectory(directory, subject))
    }
    const file = this.#files.get(subject)
    return (bytes) => {
      const id = idOf(bytes)
      if (registryUrl === null || id <= 0) return file
      const known = this.#registered.get(id) ?? this.#misses.get(id) ?? this.#outage
      if (known !== undefined || this.#misses.has(id)) return known ?? file
      if (this.#misses.size >= MISSES_PER_PERIOD_MAX) return file
      return this.#lookUp(registryUrl, id).then((schema) => schema ?? file)
    }
  }

  async #lookUp(registryUrl: string, id: number): Promise<Schema | undefined> {
    const name = `schema ${id}`
    try {
      const schema = await fromRegistry(registryUrl, id, name)
      if (schema === undefined) this.#misses.set(id, undefined)
      else {
        if (this.#registered.size >= CACHED_MAX) this.#registered.clear()
        this.#registered.set(id, schema)
      }
      return schema
    } catch (error) {
      const schema = unusable(name, 'avro', error)
      this.#misses.set(id, schema)
      if (error instanceof RegistryDown) {
        this.#outage = unusable('the schema registry', 'avro', error)
        this.#periodEndsMs = performance.now() + CACHE_MS
      }
      return schema
    }
  }
}

async function fromDirectory(directory: string, subject: string): Promise<Schema | undefined> {
  const name = [`${subject}.avsc`, `${subject}.proto`].find((one) => {
    return existsSync(join(directory, one))
  })
  if (name === undefined) return undefined
  const read = (file: string) => readFileSync(join(directory, file), 'utf8')
  const format = name.endsWith('.avsc') ? 'avro' : 'protobuf'
  try {
    if (format === 'avro') return { name, format, decode: avroDecoder([read(name)]) }
    const decode = await protobufDecoder(read(name), async (file) => read(file))
    return { name, format, decode: (bytes) => decode(unframed(bytes), [0]) }
  } catch (error) {
    return unusable(name, format, error)
  }
}

async function fromRegistry(url: string, id: number, name: string): Promise<Schema | undefined> {
  const found = await get(url, `schemas/ids/${id}`)
  if (found === undefined) return undefined
  if (found.schemaType === 'JSON') {
    return { name, format: 'json', decode: (bytes) => parse(bytes.toString('utf8', FRAME_BYTES)) }
  }
  const referenced = new Map<string, string>()
  await addReferences(url, found, referenced, new Set())
  if (found.schemaType !== 'PROTOBUF') {
    const decode = avroDecoder([...referenced.values(), found.schema])
    return { name, format: 'avro', decode: (bytes) => decode(bytes.subarray(FRAME_BYTES)) }
  }
  const decode = await protobufDecoder(found.schema, async (file) => {
    if (!referenced.has(file)) throw new Error(`the schema has no reference for ${file}`)
    return referenced.get(file)!
  })
  return {
    name,
    format: 'protobuf',
    decode(bytes) {
      const { path, message } = protobufFrame(bytes)
      return decode(message, path)
    },
  }
}

/** Adds each referenced schema after those that it depends on. */
async function addReferences(
  url: string,
  { references = [] }: RegisteredSchema,
  texts: Map<string, string>,
  seen: Set<string>,
): Promise<void> {
  for (const { name, subject, version } of references) {
    if (seen.has(name)) continue
    if (seen.add(name).size > REFERENCES_MAX) throw new Error('it has too many references')
    const found = await get(url, `subjects/${encodeURIComponent(subject)}/versions/${+version}`)
    if (found === undefined) throw new Error(`the referenced subject ${subject} does not exist`)
    await addReferences(url, found, texts, seen)
    texts.set(name, found.schema)
  }
}

/** The message never has the registry's URL, which may contain a password. */
class RegistryDown extends Error {}

async function get(registryUrl: string, path: string): Promise<RegisteredSchema | undefined> {
  let response: Response
  try {
    const base = new URL(registryUrl)
    const pair = decodeURIComponent(`${base.username}:${base.password}`)
    const authorization = `Basic ${Buffer.from(pair).toString('base64')}`
    response = await fetch(`${base.origin}${base.pathname.replace(/\/$/, '')}/${path}`, {
      headers: base.username === '' ? {} : { authorization },
      redirect: 'error',
      signal: AbortSignal.timeout(REGISTRY_TIMEOUT_MS),
    })
    if (response.ok) return (await response.json()) as RegisteredSchema
    await response.body?.cancel()
  } catch (cause) {
    throw new RegistryDown('the registry in http.schema.registry.url did not respond', { cause })
  }
  if (response.status === 404) return undefined
  throw new RegistryDown(`the schema registry responded with status ${response.status}`)
}
