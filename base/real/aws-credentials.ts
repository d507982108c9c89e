/**
 * Finds the credentials for S3: in the settings, in a file, or in the environment. No service is
 * ever asked for them. Error messages never quote a credential.
 */
import { readFile } from 'node:fs/promises'
import { ObjectStoreError, type S3Location } from '../object-store.ts'
import type { AwsCredentials } from './aws-signature.ts'

export type Environment = Readonly<Record<string, string | undefined>>

/** Whatever renews temporary credentials replaces the file well before they expire. */
const RELOAD_MS = 5000

export class CredentialSource {
  readonly #location: S3Location
  readonly #environment: Environment
  #loaded: Promise<AwsCredentials> | undefined
  #loadedAtMs = 0

  constructor(location: S3Location, environment: Environment) {
    this.#location = location
    this.#environment = environment
  }

  /** Rejects with ObjectStoreError. */
  current(): Promise<AwsCredentials> {
    if (this.#loaded === undefined || performance.now() - this.#loadedAtMs > RELOAD_MS) {
      this.#loadedAtMs = performance.now()
      this.#loaded = this.#load()
      // The file may have been read while it was being replaced.
      this.#loaded.catch(() => this.forget())
    }
    return this.#loaded
  }

  /** Called when the store has rejected a request, which newer credentials may fix. */
  forget(): void {
    this.#loaded = undefined
  }

  async #load(): Promise<AwsCredentials> {
    const { accessKeyId, secretAccessKey, credentialsFile } = this.#location
    const environment = this.#environment
    if (accessKeyId !== undefined) return checked('the settings', accessKeyId, secretAccessKey)
    if (credentialsFile !== undefined) {
      const text = await readFile(credentialsFile, 'utf8').catch((error: NodeJS.ErrnoException) => {
        const message = `Cannot read the credentials file ${credentialsFile}: ${error.code}`
        throw new ObjectStoreError('rejected', message)
      })
      const values = valuesIn(text, environment['AWS_PROFILE'] ?? 'default')
      const [id, secret] = [values.get('accesskeyid'), values.get('secretaccesskey')]
      return checked(credentialsFile, id, secret, values.get('sessiontoken'))
    }
    if (environment['AWS_ACCESS_KEY_ID'] === undefined) {
      throw new ObjectStoreError(
        'rejected',
        'No S3 credentials are configured; set rsm.config.storage.aws.access.key.id and ' +
          'rsm.config.storage.aws.secret.access.key, or rsm.config.storage.aws.credentials.file, ' +
          'or the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY',
      )
    }
    return checked(
      'the environment',
      environment['AWS_ACCESS_KEY_ID'],
      environment['AWS_SECRET_ACCESS_KEY'],
      environment['AWS_SESSION_TOKEN'],
    )
  }
}

/**
 * Reads `name=value` lines, outside any section or in that of `profile`. Names are normalized, so
 * that both the format of the AWS command line and that of Aiven's plug-in are understood.
 */
function valuesIn(text: string, profile: string): Map<string, string> {
  const values = new Map<string, string>()
  let section = profile
  for (const line of text.split('\n')) {
    section = /^\s*\[(.*)\]/.exec(line)?.[1]?.trim() ?? section
    const [, name, value] = /^\s*([\w.]+)\s*=(.*)/.exec(line) ?? []
    if (name === undefined || section !== profile) continue
    const normal = name.toLowerCase().replace(/^(rsm\.config\.storage\.)?(aws)?|[._]/g, '')
    values.set(normal, value!.trim())
  }
  return values
}

function checked(
  source: string,
  accessKeyId = '',
  secretAccessKey = '',
  sessionToken = '',
): AwsCredentials {
  if (accessKeyId === '' || secretAccessKey === '') {
    const lacking = accessKeyId === '' ? 'access key ID' : 'secret access key'
    throw new ObjectStoreError('rejected', `The S3 credentials in ${source} have no ${lacking}`)
  }
  if (!/^[!-~]*$/.test(accessKeyId + sessionToken)) {
    const message = `The S3 credentials in ${source} contain white space or control characters`
    throw new ObjectStoreError('rejected', message)
  }
  return { accessKeyId, secretAccessKey, sessionToken: sessionToken || undefined }
}
