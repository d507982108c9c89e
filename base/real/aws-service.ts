/** The conventions that S3 and STS share: their addresses, their XML and their errors. */

export type Environment = Readonly<Record<string, string | undefined>>

const RETRIED_STATUSES: ReadonlySet<number> = new Set([408, 409, 429])
/** S3 passes on the errors of KMS with the prefix `KMS.`, and with status 400. */
const RETRIED_CODES: ReadonlySet<string> = new Set([
  'RequestTimeout',
  'BadDigest',
  'Throttling',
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

export const isRetriable = (status: number, code: string): boolean =>
  status >= 500 ||
  RETRIED_STATUSES.has(status) ||
  RETRIED_CODES.has(code.replace(/^.*\.|Exception$/g, ''))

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
