/** The conventions that S3 and STS share: their addresses, their XML and their errors. */
import { UserError } from '../errors.ts'
import type { ObjectStoreCode } from '../object-store.ts'

/** As in Amazon's SDK, an empty variable counts as not set. */
export type Environment = Readonly<Record<string, string | undefined>>

const THROTTLED_STATUSES: ReadonlySet<number> = new Set([429, 503])
const RETRIED_STATUSES: ReadonlySet<number> = new Set([408, 409])
/** S3 passes on the errors of KMS with the prefix `KMS.`, and with status 400. */
const RETRIED_CODES: ReadonlySet<string> = new Set([
  'RequestTimeout',
  'BadDigest',
  'IDPCommunicationError',
  // STS also returns this while it cannot fetch the keys of the token's issuer.
  'InvalidIdentityToken',
  'KMSInternal',
  'DependencyTimeout',
  'KeyUnavailable',
])

const ENTITIES: Readonly<Record<string, string>> = {
  amp: '&',
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
}

export const awsOrigin = (service: 's3' | 'sts', region: string): string =>
  `https://${service}.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`

/** Throws UserError if a variable is invalid. */
export function regionIn(environment: Environment): string {
  const name = ['AWS_REGION', 'AWS_DEFAULT_REGION'].find((one) => environment[one])
  if (name === undefined) return 'us-east-1'
  if (/^[\w-]+$/.test(environment[name]!)) return environment[name]!
  throw new UserError(`The variable ${name} must be the name of a region, such as eu-central-1`)
}

/** Returns the URL that replaces that of AWS, if any. Throws UserError if it is invalid. */
export function endpointIn(environment: Environment, service: 'S3' | 'STS'): string | undefined {
  if (environment['AWS_IGNORE_CONFIGURED_ENDPOINT_URLS']?.toLowerCase() === 'true') return undefined
  const name = [`AWS_ENDPOINT_URL_${service}`, 'AWS_ENDPOINT_URL'].find((one) => environment[one])
  if (name === undefined) return undefined
  const url = environment[name]!
  if (/^https?:\/\/[^@?#]+$/i.test(url) && URL.canParse(url)) return url
  throw new UserError(
    `The variable ${name} must be an http:// or https:// URL without credentials or a query`,
  )
}

/** Classifies an error response by its status and its code. */
export function failureOf(status: number, code: string): ObjectStoreCode {
  const name = code.replace(/^.*\.|Exception$/g, '')
  if (THROTTLED_STATUSES.has(status) || name === 'Throttling') return 'throttled'
  const isRetried = status >= 500 || RETRIED_STATUSES.has(status) || RETRIED_CODES.has(name)
  return isRetried ? 'unavailable' : 'rejected'
}

/** Returns the code of an error response, or '' if it has none. */
export const errorCodeIn = (xml: string): string =>
  /^[\w.]{1,64}$/.exec(elements(xml, 'Code')[0] ?? '')?.[0] ?? ''

/** Returns the text of every element with this name. */
export function elements(xml: string, name: string): string[] {
  return [...xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, 'g'))].map(([, text]) =>
    text!.replace(/&(#x?)?(\w+);/g, (all, number: string | undefined, word: string) =>
      number === undefined
        ? (ENTITIES[word] ?? all)
        : String.fromCharCode(Number.parseInt(word, number === '#x' ? 16 : 10)),
    ),
  )
}
