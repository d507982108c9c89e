/** Converts between JSON and the schemas of a topic, for `--schema`. */
import { messageOf, UserError } from '../../base/errors.ts'
import { bufferOf } from '../../base/wire/batch/new-value.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { readMeaning } from '../../libraries/client/admin/topic-setting.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import type { ConsumedRecord } from '../../libraries/client/fetcher.ts'
import type { OutgoingRecord } from '../../libraries/client/producer.ts'
import { Catalog } from '../../libraries/schemas/catalog.ts'
import { HEADER_NAMES, type Part } from '../../libraries/schemas/framing.ts'
import { parseJson, printJson } from '../../libraries/schemas/json-text.ts'
import { InvalidValueError, type MapEntries } from '../../libraries/schemas/schema.ts'
import { subjectOf } from '../../libraries/schemas/subjects.ts'
import { splitType, TopicJson, type TopicOptions } from '../../libraries/schemas/topic-json.ts'
import { type RegistryOptions, userErrorOf, withRegistry } from '../client/registry.ts'
import { EXIT } from '../client/session.ts'

const UTF8 = new TextDecoder('utf-8', { fatal: true })

function partsOf(topic: string, options: RegistryOptions & TopicOptions) {
  return withRegistry(options, async (client) => {
    const catalog = new Catalog(client)
    const [key, value] = (['key', 'value'] as const).map(
      (part) => new TopicJson(catalog, topic, part, options),
    )
    return { key: key!, value: value! }
  })
}

function hasType(bytes: Uint8Array): boolean {
  try {
    return bytes[0] === 0x7b && splitType(JSON.parse(UTF8.decode(bytes))).type !== undefined
  } catch {
    return false
  }
}

/** `encode` encodes the value, and the key if it has a schema. It rejects with UserError. */
export async function jsonEncoder(
  topic: string,
  options: RegistryOptions & { type?: string; mapEntries?: MapEntries },
) {
  const parts = await partsOf(topic, options)
  const keyVersions = await withRegistry(options, (client) =>
    client.versions(subjectOf(topic, 'key')),
  )
  const encode = async (part: Part, json: Uint8Array): Promise<Buffer> => {
    try {
      const bytes = await parts[part].encode(
        parseJson(UTF8.decode(json)),
        part === 'value' ? options.type : undefined,
      )
      if (bytes !== undefined) return bytes
    } catch (cause) {
      const isInput = [InvalidValueError, SyntaxError, TypeError].some(
        (one) => cause instanceof one,
      )
      if (!isInput) throw userErrorOf(cause)
      throw new UserError(`the ${part} does not fit its schema: ${messageOf(cause)}`, EXIT.usage, {
        cause,
      })
    }
    const advice = 'register one with `odradek schema register`, or pass --type'
    throw new UserError(`subject ${subjectOf(topic, part)} has no schema; ${advice}`, EXIT.notFound)
  }
  return {
    encode: async ({ key = null, value, ...rest }: OutgoingRecord): Promise<OutgoingRecord> => ({
      ...rest,
      key: key && (keyVersions.length > 0 || hasType(key)) ? await encode('key', key) : key,
      value: value && (await encode('value', bufferOf(value))),
    }),
    typeOf: (part: Part) =>
      parts[part].valueType(part === 'value' ? options.type : undefined).catch((error) => {
        throw userErrorOf(error)
      }),
  }
}

/** The function leaves data without a schema as it is. It rejects with UserError. */
export function jsonDecoder(
  cluster: Cluster,
  topic: string,
  options: RegistryOptions & TopicOptions,
) {
  const hasRecordKeys = async () => {
    // Only other brokers hide the settings from a reader, and those lack this one.
    const configs = await readMeaning(remoteRequests(cluster), topic).catch(() => undefined)
    return /RecordName/.test(configs?.get('confluent.key.subject.name.strategy')?.value ?? '')
  }
  let parts: Record<Part, TopicJson> | undefined
  const decode = async (record: ConsumedRecord, part: Part): Promise<Buffer | null> => {
    const bytes = record[part]
    const found = bytes && (await parts![part].find(bytes, record.headers))
    if (!found || (part === 'key' && found.schema === undefined)) return bytes
    try {
      return Buffer.from(printJson(found.decode().data))
    } catch (cause) {
      const where = `${record.topic}-${record.partition} offset ${record.offset}`
      throw new UserError(
        `cannot decode the ${part} at ${where} with schema ${found.key}: ${messageOf(cause)}`,
      )
    }
  }
  const names: string[] = Object.values(HEADER_NAMES)
  return async (records: readonly ConsumedRecord[]): Promise<ConsumedRecord[]> => {
    parts ??= await partsOf(topic, { ...options, hasRecordKeys })
    const decoded: ConsumedRecord[] = []
    try {
      for (const record of records) {
        const [key, value] = [await decode(record, 'key'), await decode(record, 'value')]
        // These headers describe the bytes, and would be wrong if the JSON were produced again.
        const headers = record.headers.filter((header) => !names.includes(header.key))
        decoded.push({ ...record, key, value, headers })
      }
    } catch (error) {
      throw userErrorOf(error)
    }
    return decoded
  }
}
