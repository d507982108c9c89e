/** odradek certs node|client: issues certificates from a private CA, which it creates if needed. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { isIP, isIPv4 } from 'node:net'
import { join } from 'node:path'
import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { realRandom } from '../../../base/real/random.ts'
import {
  makeAuthority,
  makeCertificate,
  type SubjectNames,
} from '../../../base/security/certificate-maker.ts'
import { newUuid } from '../../../kafka/metadata/identity/meta-properties.ts'
import { identityUri } from '../../../proto/certificates.ts'
import { EXIT, wholeNumber } from '../../client/session.ts'
import { print, printStatus } from '../../output.ts'

interface IssueOptions {
  readonly dir: string
  readonly days: string
}

interface Authority {
  /** The common name. */
  readonly name: string
  readonly key: string
  readonly certificate: X509Certificate
}

const AUTHORITY_DAYS = 7300
const SERIAL_BYTES = 16
const HOST_NAME = /^(?:\*\.)?[a-z0-9_-]{1,63}(?:\.[a-z0-9_-]{1,63})*$/i
/** Safe in a file name, and needs no escaping in a principal. X.509 allows 64 characters. */
const CLIENT_NAME = /^\w[\w.@-]{0,63}$/

export function addCertsCommands(program: Command): void {
  const group = program.command('certs').description('Issue TLS certificates for nodes and clients')
  const withOptions = (command: Command) =>
    command
      .option('--dir <directory>', 'Directory of the CA and the certificates', 'certificates')
      .option('--days <days>', 'Validity of the certificates in days', '825')
  withOptions(group.command('node'))
    .description('Issue node certificates, and create the CA if the directory has none')
    .argument('<nodes...>', 'Node IDs, each with the hosts that clients use: ID[=HOST,HOST...]')
    .option('--cluster-id <id>', "The cluster.id (default: the CA's cluster, or a new ID)")
    .action(issueForNodes)
  withOptions(group.command('client'))
    .description('Issue client certificates, which cannot be used as node certificates')
    .argument('<names...>', 'Common names of the clients')
    .action(issueForClients)
}

function issueForNodes(given: string[], options: IssueOptions & { clusterId?: string }): void {
  const { dir } = options
  const days = daysOf(options)
  const nodes = given.map(parseNode)
  const existing = readAuthority(dir)
  const clusterId = options.clusterId ?? (existing ? clusterIdOf(existing) : newUuid(realRandom))
  if (!/^[\w-]{1,64}$/.test(clusterId)) {
    throw usage(`--cluster-id must consist of letters, digits, '-' and '_', but is '${clusterId}'`)
  }
  const authority = existing ?? createAuthority(dir, clusterId)
  for (const { nodeId, hosts } of nodes) {
    const names = {
      hosts: hosts.filter((host) => isIP(host) === 0),
      addresses: hosts.filter((host) => isIP(host) !== 0).map(addressBytes),
      uris: [identityUri({ nodeId, clusterId })],
    }
    issue(join(dir, `node-${nodeId}.pem`), authority, { name: `node ${nodeId}`, days, names })
  }
  printStatus(
    `on each node, set cluster.id=${clusterId}, and use its own file as the keystore and ` +
      `${join(dir, 'ca.pem')} as the truststore; do not copy ca.key to the nodes`,
  )
}

function issueForClients(names: string[], options: IssueOptions): void {
  const { dir } = options
  const days = daysOf(options)
  const invalid = names.find((name) => !CLIENT_NAME.test(name))
  if (invalid !== undefined) {
    throw usage(`'${invalid}' is not a valid name: use up to 64 letters, digits and _ . @ -`)
  }
  const authority = readAuthority(dir)
  if (authority === undefined) {
    throw usage(`${dir} contains no CA: run \`odradek certs node\` first, or correct --dir`)
  }
  for (const name of names) {
    issue(join(dir, `client-${name}.pem`), authority, { name, days })
    printStatus(`without ssl.principal.mapping.rules, its principal is User:CN=${name},O=Odradek`)
  }
}

function issue(
  file: string,
  authority: Authority,
  subject: { readonly name: string; readonly days: number; readonly names?: SubjectNames },
): void {
  const { key, certificate } = makeCertificate({ ...subject, ...timeAndSerial() }, authority)
  if (!new X509Certificate(certificate).checkIssued(authority.certificate)) throw foreignAuthority()
  writeFile(file, key + certificate, 0o600)
  print(file)
}

function createAuthority(directory: string, clusterId: string): Authority {
  const name = `cluster ${clusterId}`
  const { key, certificate } = makeAuthority({ name, days: AUTHORITY_DAYS, ...timeAndSerial() })
  onFile(directory, () => mkdirSync(directory, { recursive: true, mode: 0o700 }))
  writeFile(join(directory, 'ca.key'), key, 0o600)
  writeFile(join(directory, 'ca.pem'), certificate, 0o644)
  return { name, key, certificate: new X509Certificate(certificate) }
}

/** Returns undefined only if both files are missing, so that half of a CA is never overwritten. */
function readAuthority(directory: string): Authority | undefined {
  const [keyFile, file] = [join(directory, 'ca.key'), join(directory, 'ca.pem')]
  if (!existsSync(keyFile) && !existsSync(file)) return undefined
  const certificate = onFile(file, () => new X509Certificate(readFileSync(file)))
  const key = onFile(keyFile, () => createPrivateKey(readFileSync(keyFile)))
  if (!certificate.checkPrivateKey(key)) throw new UserError(`${keyFile} is not the key of ${file}`)
  if (Date.parse(certificate.validTo) <= Date.now()) {
    throw new UserError(`${file} expired on ${certificate.validTo}: create a CA in another --dir`)
  }
  const name = /^O=Odradek\nCN=(.+)$/.exec(certificate.subject)?.[1]
  if (name === undefined || key.asymmetricKeyType !== 'ec') throw foreignAuthority()
  return { name, certificate, key: key.export({ type: 'pkcs8', format: 'pem' }).toString() }
}

const foreignAuthority = () =>
  new UserError('ca.pem was not created by Odradek: use the tools of that CA, or another --dir')

function clusterIdOf({ name }: Authority): string {
  const clusterId = /^cluster (.+)$/.exec(name)?.[1]
  if (clusterId === undefined) throw usage('the CA does not name a cluster: pass --cluster-id')
  return clusterId
}

function parseNode(text: string): { nodeId: number; hosts: string[] } {
  const [, id, list] = /^(\d{1,9})(?:=(.+))?$/.exec(text) ?? []
  const hosts = list?.split(',') ?? []
  const isHost = (host: string) => HOST_NAME.test(host) || (isIP(host) !== 0 && !host.includes('%'))
  if (id === undefined || !hosts.every(isHost)) {
    throw usage(`'${text}' is not a node: write ID or ID=HOST,HOST, such as 1=kafka-1.example.com`)
  }
  return { nodeId: Number(id), hosts }
}

export function addressBytes(address: string): Buffer {
  if (isIPv4(address)) return Buffer.from(address.split('.').map(Number))
  // The URL parser rewrites an embedded IPv4 address as hexadecimal groups.
  const [head = '', tail = ''] = new URL(`http://[${address}]`).hostname.slice(1, -1).split('::')
  const hex = (groups: string) => groups.replace(/([^:]+):?/g, (_all, one) => one.padStart(4, '0'))
  return Buffer.from(hex(head) + hex(tail).padStart(32 - hex(head).length, '0'), 'hex')
}

function daysOf(options: IssueOptions): number {
  const days = wholeNumber(options.days, '--days')
  if (days >= 1 && days <= AUTHORITY_DAYS) return days
  throw usage(`--days must be between 1 and ${AUTHORITY_DAYS}, but is ${days}`)
}

/** Replaces the file atomically, because a running node may reload it at any time. */
function writeFile(file: string, text: string, mode: number): void {
  const temporary = `${file}.tmp`
  onFile(file, () => {
    rmSync(temporary, { force: true })
    writeFileSync(temporary, text, { mode, flag: 'wx' })
    renameSync(temporary, file)
  })
}

function onFile<T>(path: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new UserError(`cannot use ${path} (${code})`, EXIT.failure, { cause: error })
  }
}

const timeAndSerial = () => ({ nowMs: Date.now(), serial: realRandom.bytes(SERIAL_BYTES) })
const usage = (message: string) => new UserError(message, EXIT.usage)
