/** Reads the settings that say where schemas come from. */
import { statSync } from 'node:fs'
import { UserError } from '../../base/errors.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { isHttpUrl } from '../../libraries/schemas/http-transport.ts'

export const schemaDirectoryOf = (settings: Settings): string | null =>
  settings.optionalText('http.schemas.directory') || null

export const registryUrlOf = (settings: Settings): string | null =>
  settings.optionalText('http.schema.registry.url') || null

/** Throws UserError, so that a mistake shows at startup instead of as undecoded records. */
export function checkSchemaSources(settings: Settings): void {
  const [directory, registryUrl] = [schemaDirectoryOf(settings), registryUrlOf(settings)]
  if (directory !== null && !statSync(directory, { throwIfNoEntry: false })?.isDirectory()) {
    throw new UserError(`http.schemas.directory: ${directory} is not a directory`)
  }
  if (registryUrl !== null && !isHttpUrl(registryUrl)) {
    throw new UserError('http.schema.registry.url must be a URL such as https://registry:8081')
  }
}
