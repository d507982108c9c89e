/** Reads the location of the object store from the settings. */
import { UserError } from '../../base/errors.ts'
import type { S3Location, StoreLocation } from '../../base/object-store.ts'

export interface StoreConfig {
  readonly location: StoreLocation
  /** Empty, or ends with a slash. */
  readonly prefix: string
}

interface TextSettings {
  optionalText(name: string): string | null
}

const ROOT = 'rsm.config.storage.root'
const BUCKET = 'rsm.config.storage.s3.bucket.name'
const REGION = 'rsm.config.storage.s3.region'
const ENDPOINT = 'rsm.config.storage.s3.endpoint.url'
const KMS_KEY = 'rsm.config.storage.s3.sse.kms.key.id'
const KEY_ID = 'rsm.config.storage.aws.access.key.id'
const SECRET = 'rsm.config.storage.aws.secret.access.key'
const FILE = 'rsm.config.storage.aws.credentials.file'

export const NO_STORE = `no object store is configured; set ${BUCKET} or ${ROOT} on every node`

/** Returns undefined if no store is configured. Throws UserError if the settings conflict. */
export function storeConfigOf(settings: TextSettings): StoreConfig | undefined {
  const get = (name: string) => settings.optionalText(name) || undefined
  const [root, bucket] = [get(ROOT), get(BUCKET)]
  if (root !== undefined && bucket !== undefined) {
    throw new UserError(`${ROOT} and ${BUCKET} cannot both be set; choose one object store`)
  }
  const parts = (get('rsm.config.key.prefix') ?? '').split('/').filter((part) => part !== '')
  if (!parts.every((part) => /^[\w.=+-]+$/.test(part) && !/^\.+$/.test(part))) {
    throw new UserError('rsm.config.key.prefix must be a relative path of letters, digits and ._-')
  }
  const prefix = parts.map((part) => `${part}/`).join('')
  if (root !== undefined) return { location: { kind: 'directory', root }, prefix }
  if (bucket !== undefined) return { location: s3Location(bucket, get), prefix }
  return undefined
}

function s3Location(bucket: string, get: (name: string) => string | undefined): S3Location {
  const [region, endpoint] = [get(REGION), get(ENDPOINT)]
  const [accessKeyId, secretAccessKey, credentialsFile] = [get(KEY_ID), get(SECRET), get(FILE)]
  if (!/^[A-Za-z0-9][\w.-]*$/.test(bucket)) {
    throw new UserError(`${BUCKET} must be only the name of a bucket, without a scheme or a path`)
  }
  if (region !== undefined && !/^[\w-]+$/.test(region)) {
    throw new UserError(`${REGION} must be the name of a region, such as eu-central-1`)
  }
  if (endpoint !== undefined && /[@?#]/.test(endpoint)) {
    throw new UserError(`${ENDPOINT} must have neither credentials nor a query`)
  }
  if ((accessKeyId === undefined) !== (secretAccessKey === undefined)) {
    throw new UserError(`${KEY_ID} and ${SECRET} must be set together`)
  }
  if (accessKeyId !== undefined && credentialsFile !== undefined) {
    throw new UserError(`${KEY_ID} and ${FILE} cannot both be set; choose one source`)
  }
  const kmsKeyId = get(KMS_KEY)
  if (kmsKeyId !== undefined && !/^[\w:/-]+$/.test(kmsKeyId)) {
    throw new UserError(`${KMS_KEY} must be the ID, the alias or the ARN of a key`)
  }
  const style = get('rsm.config.storage.s3.path.style.access.enabled')
  const isPathStyle = style === undefined ? undefined : style === 'true'
  const usesInstanceProfile = get('rsm.config.storage.aws.instance.profile.enable') === 'true'
  const credentials = { accessKeyId, secretAccessKey, credentialsFile, usesInstanceProfile }
  return { kind: 's3', bucket, region, endpoint, isPathStyle, kmsKeyId, ...credentials }
}

/** The settings of a development or test cluster with a store, which shows results in seconds. */
export const localStoreSettings = (root: string): Record<string, string> => ({
  'remote.log.storage.system.enable': 'true',
  [ROOT]: root,
  'log.retention.check.interval.ms': '1000',
})
