/**
 * Finds the credentials for S3: in the settings, in a file, in the environment, or from a role.
 * Error messages never quote a credential.
 */

import { readFile } from 'node:fs/promises'
import { ObjectStoreError, type S3Location } from '../object-store.ts'
import { decodeText } from '../text.ts'
import { type Role, roleOf } from './aws-roles.ts'
import type { Environment } from './aws-service.ts'

interface AwsCredentials {
  readonly accessKeyId: string
  readonly secretAccessKey: string
  /** Set for temporary credentials. */
  readonly sessionToken?: string
}

/** Whatever renews temporary credentials replaces the file well before they expire. */
const RELOAD_MS = 5000
/** AWS offers new credentials for a role at least this long before the old ones expire. */
const RENEW_BEFORE_MS = 300_000

export class CredentialSource {
  readonly #location: S3Location
  readonly #environment: Environment
  readonly #role: Role | undefined
  #loaded: Promise<AwsCredentials> | undefined
  #loadedAtMs = 0
  /** The role's last credentials. They outlast their expiry time while the renewal fails. */
  #issued: { credentials: AwsCredentials; expiresAtMs: number; isRejected: boolean } | undefined
  #hasRenewalFailed = false

  constructor(location: S3Location, environment: Environment, region: string) {
    const { accessKeyId, credentialsFile, usesInstanceProfile = false } = location
    this.#location = location
    this.#environment = environment
    const hasKeys = accessKeyId ?? credentialsFile ?? environment['AWS_ACCESS_KEY_ID']
    this.#role = hasKeys ? undefined : roleOf(environment, { region, usesInstanceProfile })
  }

  /** Rejects with ObjectStoreError. */
  current(): Promise<AwsCredentials> {
    const issued = this.#issued
    const leftMs = (issued?.expiresAtMs ?? 0) - Date.now()
    if (issued?.isRejected === false && leftMs > RENEW_BEFORE_MS) {
      return Promise.resolve(issued.credentials)
    }
    if (this.#loaded === undefined || performance.now() - this.#loadedAtMs > RELOAD_MS) {
      this.#loadedAtMs = performance.now()
      this.#loaded = this.#role === undefined ? this.#load() : this.#renew(this.#role)
      this.#loaded.catch(({ code }: ObjectStoreError) => {
        this.#hasRenewalFailed = this.#role !== undefined
        // The store's retry needs a new attempt, and a file may have been read during its update.
        const isRetried = code !== 'rejected' && leftMs <= RELOAD_MS && issued?.isRejected !== false
        if (isRetried || this.#role === undefined) this.#loaded = undefined
      })
    }
    if (issued === undefined) return this.#loaded
    // No request waits for a renewal while the role's credentials are valid.
    if (leftMs > 0) return Promise.resolve(issued.credentials)
    if (issued.isRejected) return this.#loaded
    // AWS extends the life of credentials during an outage of their source, so the store decides.
    if (this.#hasRenewalFailed) return Promise.resolve(issued.credentials)
    return this.#loaded.catch(() => issued.credentials)
  }

  /** Whether the role's credentials have expired and could not be renewed. */
  get areOverdue(): boolean {
    return this.#hasRenewalFailed && (this.#issued?.expiresAtMs ?? 0) <= Date.now()
  }

  /** Called when the store has rejected a request, which newer credentials may fix. */
  forget(): void {
    // A role is renewed with the next reload, so that rejected requests do not flood its service.
    if (this.#role === undefined) this.#loaded = undefined
    else if (this.#issued !== undefined) this.#issued.isRejected = true
  }

  async #renew(role: Role): Promise<AwsCredentials> {
    const { accessKeyId, secretAccessKey, sessionToken, expiration } = await role.fetch()
    const credentials = checked(role.name, accessKeyId, secretAccessKey, sessionToken)
    this.#issued = { credentials, expiresAtMs: expiration?.getTime() || 0, isRejected: false }
    this.#hasRenewalFailed = false
    return credentials
  }

  async #load(): Promise<AwsCredentials> {
    const { accessKeyId, secretAccessKey, credentialsFile } = this.#location
    const environment = this.#environment
    if (accessKeyId !== undefined) return checked('the settings', accessKeyId, secretAccessKey)
    if (credentialsFile !== undefined) {
      const text = await readFile(credentialsFile)
        .then((bytes) => decodeText(bytes, 'the file'))
        .catch(({ code, message }: NodeJS.ErrnoException) => {
          const problem = `Cannot read the credentials file ${credentialsFile}: ${code ?? message}`
          throw new ObjectStoreError('rejected', problem)
        })
      const values = valuesIn(text, environment['AWS_PROFILE'] || 'default')
      const [id, secret] = [values.get('accesskeyid'), values.get('secretaccesskey')]
      return checked(credentialsFile, id, secret, values.get('sessiontoken'))
    }
    if (!environment['AWS_ACCESS_KEY_ID']) {
      throw new ObjectStoreError(
        'rejected',
        'No S3 credentials are configured; set rsm.config.storage.aws.access.key.id and ' +
          'rsm.config.storage.aws.secret.access.key, or rsm.config.storage.aws.credentials.file, ' +
          'or the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or on EC2 ' +
          'rsm.config.storage.aws.instance.profile.enable',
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

/** Quotes are never part of a credential, but `.env` files and shell exports often have them. */
const unquoted = (text = ''): string => text.trim().replace(/^(["'])(.*)\1$/, '$2')

function checked(source: string, id?: string, secret?: string, token?: string): AwsCredentials {
  const [accessKeyId, secretAccessKey] = [unquoted(id), unquoted(secret)]
  const sessionToken = unquoted(token)
  if (accessKeyId === '' || secretAccessKey === '') {
    const lacking = accessKeyId === '' ? 'access key ID' : 'secret access key'
    throw new ObjectStoreError('rejected', `The S3 credentials from ${source} have no ${lacking}`)
  }
  if (!/^[!-~]*$/.test(accessKeyId + sessionToken)) {
    const message = `The S3 credentials from ${source} contain white space or control characters`
    throw new ObjectStoreError('rejected', message)
  }
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) }
}
