/** The hashes that identify a schema. */
import { createHash } from 'node:crypto'
import { guidText } from '../../libraries/schemas/framing.ts'
import type { Format, Reference } from '../../libraries/schemas/schema.ts'
import type { Schema } from './records.ts'

const HASH_BYTES = 18

export function hashOf(format: Format, text: string, references: readonly Reference[]): string {
  const head = JSON.stringify([
    format,
    references.map((one) => [one.name, one.subject, one.version]),
  ])
  return createHash('sha256')
    .update(head)
    .update(text)
    .digest()
    .toString('base64url', 0, HASH_BYTES)
}

/** Confluent's GUID: the MD5 hash of the text, the references, and 1 and the metadata. */
export function guidOf(schema: Pick<Schema, 'text' | 'references' | 'metadata'>): string {
  const md5 = createHash('md5').update(schema.text)
  for (const { name, subject, version } of schema.references) {
    const number = Buffer.alloc(4)
    number.writeInt32BE(version)
    md5.update(name).update(subject).update(number)
  }
  if (schema.metadata !== undefined) md5.update(Buffer.of(1))
  const { tags = {}, properties = {}, sensitive = [] } = schema.metadata ?? {}
  const entriesOf = (map: Readonly<Record<string, string | readonly string[]>>) =>
    Object.keys(map)
      .sort()
      .flatMap((name) => [name, map[name]!].flat())
  for (const text of [...entriesOf(tags), ...entriesOf(properties), ...sensitive]) md5.update(text)
  return guidText(md5.digest())
}

/** The fallback for a GUID that is taken, for example by the same text in another format. */
export function spareGuidOf({ hash, metadata }: Schema): string {
  return guidText(
    createHash('sha256')
      .update(JSON.stringify([hash, metadata]))
      .digest(),
  )
}
