/** The subjects and versions of the schema registry, as the console shows them. */
import { type Infer, int, list, named, nullable, object, oneOf, text } from './schema.ts'

export const SubjectSummary = named('SubjectSummary', {
  subject: text(),
  topic: nullable(text(), 'The existing topic whose keys or values the subject describes.'),
  format: text('`AVRO`, `PROTOBUF` or `JSON`, in the latest version.'),
  latestVersion: int(),
  latestId: int(),
})
export type SubjectSummary = Infer<typeof SubjectSummary>

export const SchemaVersion = named('SchemaVersion', {
  version: int(),
  id: int(),
  guid: nullable(text()),
  format: text(),
  schema: text(),
  references: list(object({ name: text(), subject: text(), version: int() })),
  registeredAtMs: nullable(int()),
})
export type SchemaVersion = Infer<typeof SchemaVersion>

export const Template = named('Template', {
  part: oneOf(['key', 'value']),
  name: text('The record name, or else the subject.'),
  json: text('Data for the encoding `schema`, with zeros and defaults to replace.'),
})
export type Template = Infer<typeof Template>

export const SubjectDetail = named('SubjectDetail', {
  subject: text(),
  topic: nullable(text()),
  compatibility: text('The level that applies to new versions.'),
  versions: list(int(), 'The versions that are not deleted, oldest first.'),
  selected: SchemaVersion,
  base: nullable(SchemaVersion, 'The version to compare with, if there is one.'),
})
export type SubjectDetail = Infer<typeof SubjectDetail>
