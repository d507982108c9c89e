/** Runs the jobs that parse a schema for the registry, or encode a value for the console. */
import { analyze } from '../../kafka/registry/analysis.ts'
import type { Catalog } from '../../libraries/schemas/catalog.ts'
import type { ParsedSchema } from '../../libraries/schemas/formats.ts'
import { PARTS } from '../../libraries/schemas/framing.ts'
import { parseJson, printJson } from '../../libraries/schemas/json-text.ts'
import { RegistryError } from '../../libraries/schemas/rest-types.ts'
import { InvalidSchemaError, InvalidValueError } from '../../libraries/schemas/schema.ts'
import { subjectOf } from '../../libraries/schemas/subjects.ts'
import { isOnlyType, TopicJson, withType } from '../../libraries/schemas/topic-json.ts'
import type { Template } from '../api/subjects.ts'
import type { Encoding, JobReply, SchemaJob, Templating } from './jobs.ts'
import { SchemaFile } from './schema-files.ts'
import type { Schemas } from './schemas.ts'

const TEMPLATES_MAX = 100

/** Throws only if there is a bug. */
export async function runSchemaJob(job: SchemaJob, schemas: Schemas): Promise<JobReply<unknown>> {
  if ('analysis' in job) return { result: analyze(job.analysis) }
  const { directory, registryScope } = job.sources
  const catalog = schemas.catalogFor(registryScope)
  // The record must be read with the schema with which it is written now.
  schemas.refresh()
  try {
    return {
      result: await ('json' in job
        ? encode(job, catalog, directory)
        : templates(job, catalog, directory)),
    }
  } catch (error) {
    if (error instanceof RegistryError || (error as NodeJS.ErrnoException).syscall !== undefined) {
      const message = `Failed to read the schema of topic ${job.topic}: ${(error as Error).message}`
      return { failure: { code: 'SCHEMA_UNAVAILABLE', message } }
    }
    const classes = [InvalidSchemaError, InvalidValueError, SyntaxError]
    if (!classes.some((one) => error instanceof one)) throw error
    const subject = 'json' in job ? subjectOf(job.topic, job.part) : job.topic
    const message = `The data does not fit the schema of ${subject}: ${(error as Error).message}`
    return { failure: { code: 'INVALID_RECORD', message } }
  }
}

/** As in reading, the topic's subject comes before its file. */
async function encode(
  { topic, part, json }: Encoding,
  catalog: Catalog | undefined,
  directory: string | null,
) {
  const subject = subjectOf(topic, part)
  const file = SchemaFile.of(directory, subject)
  if (file && !(await catalog?.client.versions(subject))?.length)
    return file.encode(parseJson(json))
  return (catalog && (await new TopicJson(catalog, topic, part).encode(parseJson(json)))) ?? null
}

async function templates(job: Templating, catalog: Catalog | undefined, directory: string | null) {
  const all: Template[] = []
  for (const part of PARTS) {
    const own = subjectOf(job.topic, part)
    const add = (schema: ParsedSchema, type: string | undefined, isTyped: boolean) => {
      if (all.length >= TEMPLATES_MAX) return
      try {
        const json = printJson(withType(isTyped ? type : undefined, schema.template(type)))
        all.push({ part, name: type ?? own, json })
      } catch {
        // A stored schema may have an invalid default, and can still be used without a template.
        all.push({ part, name: type ?? own, json: '' })
      }
    }
    const others = job.templates[part].filter((one) => one !== own).slice(0, TEMPLATES_MAX)
    let file = SchemaFile.of(directory, own)
    for (const subject of [own, ...others]) {
      const body = await catalog?.client.version(subject, 'latest')
      if (body === undefined) continue
      const schema = await catalog!.parse(body)
      if (subject === own) file = undefined
      const { types } = schema
      const named = types.filter((type) => [type, `${job.topic}-${type}`].includes(subject))
      const outermost = types.filter((type) => !types.includes(type.replace(/\.?[^.]*$/, '')))
      for (const type of subject !== own ? named : types.length > 0 ? outermost : [undefined]) {
        add(schema, type, subject !== own || !isOnlyType(schema, type))
      }
    }
    if (file !== undefined) add(file.schema, file.schema.types[0], false)
  }
  return all
}
