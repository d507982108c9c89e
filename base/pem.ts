/** Converts PEM text that Java accepts into text that OpenSSL reads with the same meaning. */
import { X509Certificate } from 'node:crypto'

/** Matches a block without headers. Only legacy encrypted keys have headers. */
const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----([A-Za-z0-9+/=\s]+)-----END \1-----/g
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** OpenSSL's auxiliary trust data (X509_CERT_AUX) in DER: trusted for serverAuth and clientAuth. */
const TRUSTED_FOR_TLS = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex')

/** Restores the line breaks, which PEM loses on the continuation lines of a properties file. */
export function normalizePem(text: string): string {
  return text.replace(BLOCK, (_, label: string, body: string) => block(label, body))
}

/** Whether the text has at least one certificate, and all of them are complete and well-formed. */
export function hasValidCertificates(text: string): boolean {
  const complete = text.match(CERTIFICATE) ?? []
  if (complete.length !== text.split('-----BEGIN CERTIFICATE-----').length - 1) return false
  const hasAny = complete.length > 0 || text.includes('-----END TRUSTED CERTIFICATE-----')
  return hasAny && complete.every((pem) => parse(pem) !== undefined)
}

/**
 * Makes each CA in a truststore a trust anchor, as Java does. OpenSSL otherwise accepts a chain
 * only if it ends in a self-signed root. Node's `allowPartialTrustChain` option is not passed on by
 * `tls.Server` or gRPC, so intermediate CAs are marked as trusted in the PEM text itself.
 */
export function asTrustAnchors(authorities: string): string {
  return normalizePem(authorities).replace(CERTIFICATE, (pem) => {
    const certificate = parse(pem)
    if (!certificate?.ca || certificate.checkIssued(certificate)) return pem
    const trusted = Buffer.concat([certificate.raw, TRUSTED_FOR_TLS])
    return block('TRUSTED CERTIFICATE', trusted.toString('base64'))
  })
}

export function certificatesIn(text: string): X509Certificate[] {
  return (normalizePem(text).match(CERTIFICATE) ?? []).flatMap((pem) => parse(pem) ?? [])
}

export function pemOf(label: string, der: Buffer): string {
  return block(label, der.toString('base64')).trimStart()
}

function parse(pem: string): X509Certificate | undefined {
  try {
    return new X509Certificate(pem)
  } catch {
    return undefined
  }
}

function block(label: string, base64: string): string {
  const lines = base64.replace(/\s/g, '').match(/.{1,64}/g) ?? []
  return `\n-----BEGIN ${label}-----\n${lines.join('\n')}\n-----END ${label}-----\n`
}
