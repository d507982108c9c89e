/** Reads the settings that say where schemas come from. */
import { statSync } from 'node:fs'
import { UserError } from '../../base/errors.ts'
import type { Settings } from '../../config/settings.ts'
import type { SchemaSources } from './jobs.ts'

export const schemaSourcesOf = (settings: Settings): SchemaSources => ({
  directory: settings.optionalText('http.schemas.directory') || null,
  registryUrl: settings.optionalText('http.schema.registry.url') || null,
})

/** Throws UserError, so that a mistake shows at startup instead of as undecoded records. */
export function checkSchemaSources(settings: Settings): void {
  const { directory, registryUrl } = schemaSourcesOf(settings)
  if (directory !== null && !statSync(directory, { throwIfNoEntry: false })?.isDirectory()) {
    throw new UserError(`http.schemas.directory: ${directory} is not a directory`)
  }
  if (registryUrl !== null && !(/^https?:\/\//i.test(registryUrl) && URL.canParse(registryUrl))) {
    throw new UserError('http.schema.registry.url must be a URL such as https://registry:8081')
  }
}
