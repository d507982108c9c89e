/**
 * The work that needs a parsed schema. Schemas come from users, so a node does it in another
 * process, with a deadline and a memory limit.
 *
 * Each spelling of a Protobuf schema is stored as it was registered, because Java's deserializer
 * resolves message indexes against the stored text.
 */
import { parseSchema } from '../../libraries/schemas/formats.ts'
import { isDescriptor } from '../../libraries/schemas/protobuf/load.ts'
import {
  InvalidSchemaError,
  SCHEMA_BYTES_MAX,
  type SchemaSource,
} from '../../libraries/schemas/schema.ts'
import type { Analysis, AnalysisResult, Comparison } from './analysis-types.ts'

const MESSAGES_MAX = 20

export function analyze(job: Analysis): AnalysisResult {
  const { source } = job
  try {
    if (job.type === 'compare') return { messages: compare(source, job) }
    const schema = parseSchema(source)
    if (job.type === 'serialize') return { text: schema.serialize() }
    if (job.type === 'match') {
      const wanted = schema.print(true)
      const found = job.earlier.find((one) => normalTextOf(one.source) === wanted)
      return { version: found?.version }
    }
    const [text, normalText] = [schema.print(false), schema.print(true)]
    if ([text, normalText].some((one) => Buffer.byteLength(one) > SCHEMA_BYTES_MAX)) {
      throw new InvalidSchemaError(`its canonical text is larger than ${SCHEMA_BYTES_MAX} bytes`)
    }
    return { text, normalText, isBinary: source.format === 'PROTOBUF' && isDescriptor(source.text) }
  } catch (error) {
    if (error instanceof InvalidSchemaError) return { invalid: error.message }
    // A long chain of named types is deep without being nested in the text.
    if (error instanceof RangeError) return { invalid: 'its types are nested too deeply' }
    throw error
  }
}

function normalTextOf(source: SchemaSource): string | undefined {
  const result = analyze({ type: 'identify', source })
  return 'normalText' in result ? result.normalText : undefined
}

function compare(source: SchemaSource, { level, isLenient, earlier }: Comparison): string[] {
  const schema = parseSchema(source)
  schema.checkStrictly()
  const messages: string[] = []
  for (const { version, source: oldSource } of level === 'NONE' ? [] : earlier) {
    const [ours, theirs] = ['the new schema', `version ${version}`]
    if (oldSource.format !== source.format) {
      const problem = `${ours} is ${source.format}, but ${theirs} is ${oldSource.format}`
      return [
        `SCHEMA_TYPE_CHANGED: ${problem}. To fix this, use another subject or the level NONE.`,
      ]
    }
    const old = parseSchema(oldSource)
    const problems = [
      ...(level.startsWith('FORWARD')
        ? []
        : schema.problemsReading(old, {
            reader: ours,
            writer: theirs,
            isReaderNew: true,
            isLenient,
          })),
      ...(level.startsWith('BACKWARD')
        ? []
        : old.problemsReading(schema, {
            reader: theirs,
            writer: ours,
            isReaderNew: false,
            isLenient,
          })),
    ]
    for (const { rule, path, problem, advice } of problems) {
      messages.push(`${rule} at ${path}: ${problem}. To fix this, ${advice}.`)
    }
    if (messages.length > 0) break
  }
  return messages.slice(0, MESSAGES_MAX)
}
