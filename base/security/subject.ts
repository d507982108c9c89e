/**
 * Formats a certificate's subject as an RFC 2253 distinguished name, exactly as Java does, so that
 * mapping rules and ACLs written for Kafka brokers still match.
 */
import { DerError, type DerItem, identifierOf, itemsOf } from './der.ts'

const KEYWORDS: Readonly<Record<string, string>> = {
  '2.5.4.3': 'CN',
  '2.5.4.6': 'C',
  '2.5.4.7': 'L',
  '2.5.4.8': 'ST',
  '2.5.4.9': 'STREET',
  '2.5.4.10': 'O',
  '2.5.4.11': 'OU',
  '0.9.2342.19200300.100.1.1': 'UID',
  '0.9.2342.19200300.100.1.25': 'DC',
}

/** UTF8, printable, teletex, IA5, general, universal and BMP strings: Java reads all as UTF-8. */
const TEXTS: ReadonlySet<number> = new Set([0x0c, 0x13, 0x14, 0x16, 0x1b, 0x1c, 0x1e])
const VERSION = 0xa0

/** Returns the subject of a DER certificate. Throws `DerError`. */
export function subjectOf(certificate: Buffer): string {
  const [whole] = itemsOf(certificate)
  const [body] = whole === undefined ? [] : itemsOf(whole.content)
  const fields = body === undefined ? [] : itemsOf(body.content)
  // The subject follows the serial number, algorithm, issuer and validity.
  const subject = fields[fields[0]?.tag === VERSION ? 5 : 4]
  if (subject === undefined) throw new DerError('the certificate has no subject')
  const names = itemsOf(subject.content).map(({ content }) =>
    itemsOf(content).map(partOf).join('+'),
  )
  return names.reverse().join(',')
}

function partOf({ content }: DerItem): string {
  const [type, value] = itemsOf(content)
  if (type === undefined || value === undefined)
    throw new DerError('incomplete attribute in the certificate subject')
  const identifier = identifierOf(type.content)
  const keyword = KEYWORDS[identifier]
  if (keyword !== undefined && TEXTS.has(value.tag)) {
    return `${keyword}=${escaped(value.content.toString('utf8'))}`
  }
  return `${keyword ?? identifier}=#${value.whole.toString('hex')}`
}

function escaped(text: string): string {
  return text
    .replace(/[,=+<>#;"\\]/g, '\\$&')
    .replaceAll('\0', '\\00')
    .replace(/^ +| +$/g, (spaces) => '\\ '.repeat(spaces.length))
}
