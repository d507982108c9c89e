/** Converts between JSON and the schemas of a topic, for `--schema`. */
import { messageOf, UserError } from '../../base/errors.ts'
import type { ConsumedRecord } from '../../libraries/client/fetcher.ts'
import type { ProducerRecord } from '../../libraries/client/producer.ts'
import { Catalog, serialize, type WriterSchema } from '../../libraries/schemas/catalog.ts'
import { HEADER_NAMES, type Part, subjectOf, unframe } from '../../libraries/schemas/framing.ts'
import { parseJson, printJson } from '../../libraries/schemas/json-text.ts'
import type { MapEntries } from '../../libraries/schemas/schema.ts'
import { withRegistry } from '../client/registry.ts'
import { EXIT } from '../client/session.ts'

const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** The function encodes the value, and the key if it has a subject. It throws UserError. */
export async function jsonEncoder(urls: string, topic: string) {
  const [keys, values] = await withRegistry(urls, (client) => {
    const latest = (part: Part) => new Catalog(client).latest(subjectOf(topic, part))
    return Promise.all([latest('key'), latest('value')])
  })
  if (values === undefined) {
    const advice = 'register one with `odradek schema register`'
    throw new UserError(
      `subject ${subjectOf(topic, 'value')} has no schema; ${advice}`,
      EXIT.notFound,
    )
  }
  const encode = (part: Part, writer: WriterSchema, json: Uint8Array) => {
    try {
      return serialize(writer, parseJson(UTF8.decode(json)), { style: 'json' })
    } catch (cause) {
      const problem = `the ${part} does not fit schema ${writer.id}: ${messageOf(cause)}`
      throw new UserError(problem, EXIT.usage, { cause })
    }
  }
  return (record: ProducerRecord): ProducerRecord => ({
    ...record,
    key: keys && record.key ? encode('key', keys, record.key) : (record.key ?? null),
    value: record.value && encode('value', values, record.value),
  })
}

/** The function leaves data without a known schema as it is. It rejects with UserError. */
export function jsonDecoder(urls: string, mapEntries: MapEntries | undefined) {
  let catalog: Catalog | undefined
  const decode = async (record: ConsumedRecord, part: Part): Promise<Buffer | null> => {
    const bytes = record[part]
    const framed = bytes && unframe(bytes, part, record.headers)
    // A binary number can look like a frame.
    if (!framed || Number(framed.key) <= 0) return bytes
    const schema = await catalog!.schema(framed.key)
    try {
      if (schema === undefined) throw new Error('the registry has no such schema')
      const value = schema.decode(framed.payload, schema, { style: 'json', mapEntries })
      return Buffer.from(printJson(value))
    } catch (cause) {
      if (part === 'key' && schema === undefined) return bytes
      const where = `${record.topic}-${record.partition} offset ${record.offset}`
      throw new UserError(
        `cannot decode the ${part} at ${where} with schema ${framed.key}: ${messageOf(cause)}`,
      )
    }
  }
  const names: string[] = Object.values(HEADER_NAMES)
  return (records: readonly ConsumedRecord[]): Promise<ConsumedRecord[]> =>
    withRegistry(urls, async (client) => {
      catalog ??= new Catalog(client)
      const decoded: ConsumedRecord[] = []
      for (const record of records) {
        const [key, value] = [await decode(record, 'key'), await decode(record, 'value')]
        // These headers describe the bytes, and would be wrong if the JSON were produced again.
        const headers = record.headers.filter((header) => !names.includes(header.key))
        decoded.push({ ...record, key, value, headers })
      }
      return decoded
    })
}
