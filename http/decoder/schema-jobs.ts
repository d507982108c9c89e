/** Runs the jobs that parse a schema for the registry, or encode a value for the console. */
import { analyze } from '../../kafka/registry/analysis.ts'
import { serialize } from '../../libraries/schemas/catalog.ts'
import { parseJson } from '../../libraries/schemas/json-text.ts'
import { RegistryError } from '../../libraries/schemas/rest-types.ts'
import { InvalidSchemaError, InvalidValueError } from '../../libraries/schemas/schema.ts'
import type { Encoded, JobReply, SchemaJob } from './jobs.ts'
import type { Schemas } from './schemas.ts'

/** Throws only if there is a bug. */
export async function runSchemaJob(job: SchemaJob, schemas: Schemas): Promise<JobReply<unknown>> {
  if ('analysis' in job) return { result: analyze(job.analysis) }
  const { subject, json, sources } = job
  try {
    const writer = await schemas.catalogFor(sources.registryScope!).latest(subject)
    if (writer === undefined) return { result: null }
    const bytes = serialize(writer, parseJson(json), { style: 'json' })
    return { result: { bytes, id: writer.id } satisfies Encoded }
  } catch (error) {
    if (error instanceof RegistryError) {
      const message = `Failed to read the schema of subject ${subject}: ${error.message}`
      return { failure: { code: 'SCHEMA_UNAVAILABLE', message } }
    }
    const classes = [InvalidSchemaError, InvalidValueError, SyntaxError]
    if (!classes.some((one) => error instanceof one)) throw error
    const message = `The data does not fit the schema of ${subject}: ${(error as Error).message}`
    return { failure: { code: 'INVALID_RECORD', message } }
  }
}
