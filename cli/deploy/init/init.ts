/**
 * odradek cluster init: writes the settings, certificates and passwords of a secure cluster
 * (docs/operate/deploy.md). It validates everything before it writes the first file.
 */

import { chmodSync, existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import type { Command } from 'commander'
import { hostPort } from '../../../base/address.ts'
import { UserError } from '../../../base/errors.ts'
import { realRandom } from '../../../base/real/random.ts'
import { Vault } from '../../../base/security/vault.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { decodeText } from '../../../base/text.ts'
import { parseProperties } from '../../../kafka/config/properties.ts'
import { newUuid } from '../../../kafka/metadata/identity/meta-properties.ts'
import { EXIT } from '../../client/session.ts'
import {
  type Authority,
  clusterIdOf,
  createAuthority,
  daysOf,
  daysOption,
  issueForNode,
  keepOutOfGit,
  readAuthority,
} from '../../commands/security/authority.ts'
import { print, printStatus } from '../../output.ts'
import { onFile, replaceFile } from '../../private-files.ts'
import { SETTINGS_FILE } from '../../server/settings-file.ts'
import { PACKAGE_ROOT } from '../package-copy.ts'
import {
  changeMembers,
  expectOwnAddresses,
  kafkaAddress,
  type Member,
  mergeMembers,
  parseMembers,
} from './members.ts'
import { newKeyFile, newPassword, SECRETS_KEY } from './secure-settings.ts'
import {
  CA_CERTIFICATE,
  type ClusterPlan,
  clientProperties,
  NODE_CERTIFICATE,
  prometheusConfiguration,
  RULE_FILES,
  SCRAPER_PASSWORD,
  serverProperties,
} from './templates.ts'

export interface InitOptions {
  readonly dir: string
  readonly days: string
  readonly remove?: string
  readonly voters?: string
}

const CLUSTER_ID = 'cluster-id'
const ADMIN_PASSWORD = 'admin-password'
const CLIENT_FILE = 'client.properties'
const MEMBERS = 'nodes.json'
/** The files that the Helm chart's Secret has besides the certificates of the nodes. */
const SECRET_FILES = [
  CA_CERTIFICATE,
  CLUSTER_ID,
  ADMIN_PASSWORD,
  SCRAPER_PASSWORD,
  CLIENT_FILE,
  SECRETS_KEY,
]

export function addInitCommand(group: Command): void {
  group
    .command('init')
    .description(
      'Write the settings, certificates and passwords of a secure cluster. Run it again to renew ' +
        'the certificates, or to add or remove a node',
    )
    .argument(
      '[nodes...]',
      'Each node as ID=HOST[:PORT][,HOST...] (default: those of earlier runs)',
    )
    .option('--dir <directory>', 'Directory for the files', 'secrets')
    .option('--remove <ids>', 'Leave these nodes out from now on, as in 2 or 2,5')
    .option('--voters <ids>', 'The voters, if they have changed, as in 1,3,4')
    .addOption(daysOption())
    .action((nodes: string[], options: InitOptions) => {
      report(options.dir, initCluster(nodes, options))
    })
}

interface Outcome {
  readonly known: readonly Member[]
  /** The nodes that have new certificates. */
  readonly named: readonly Member[]
  /** The IDs of nodes that had a certificate in the directory, but no folder. They have data. */
  readonly adopted: readonly number[]
  /** The existing settings files whose text has changed. */
  readonly changed: readonly string[]
  readonly removed: readonly Member[]
}

export function initCluster(nodes: readonly string[], options: InitOptions): Outcome {
  const { dir } = options
  const days = daysOf(options.days)
  const known = readMembers(dir)
  const given = parseMembers(nodes, known)
  if (known.length + given.length === 0) {
    throw usage('name the nodes, as in 1=10.0.0.1 2=10.0.0.2 3=10.0.0.3')
  }
  const members = changeMembers(mergeMembers(known, given), options)
  expectOwnAddresses(members)
  const isRenewal = nodes.length === 0 && (options.remove ?? options.voters) === undefined
  const named = members.filter(
    ({ nodeId }) => isRenewal || given.some((it) => it.nodeId === nodeId),
  )
  const removed = known.filter(({ nodeId }) => !members.some((it) => it.nodeId === nodeId))
  expectPrivate(dir)
  if (known.length === 0) expectAllNamed(dir, named)
  const existing = readAuthority(dir)
  if (existing === undefined && known.length > 0) {
    throw usage(`${dir} lacks the CA that the nodes trust: restore ca.key and ca.pem`)
  }
  const plan = { ...credentialsIn(dir, existing), members }
  const keys = keysIn(dir)
  const before = { ...plan, members: known }
  const shared = sharedSettings(dir, before)
  const { clusterId } = plan
  const write = (path: string, text: string) => replaceFile(join(dir, path), text)

  keepOutOfGit(dir, '*')
  onFile(dir, () => chmodSync(dir, 0o700))
  const authority = existing ?? createAuthority(dir, clusterId)
  // While a CA is being replaced, the file has more certificates than that of `authority`.
  const trusted = read(join(dir, CA_CERTIFICATE))
  write(CLUSTER_ID, clusterId)
  write(ADMIN_PASSWORD, plan.adminPassword)
  write(SCRAPER_PASSWORD, plan.scraperPassword)
  write(SECRETS_KEY, keys)
  write(CLIENT_FILE, clientProperties(plan, trusted))
  const changed: string[] = []
  const adopted: number[] = []
  for (const member of members) {
    const folder = folderOf(dir, member)
    const file = join(folder, SETTINGS_FILE)
    const isNamed = named.includes(member)
    // The folder of another node may have been moved to its machine.
    if (!isNamed && !existsSync(file)) continue
    const old = known.find(({ nodeId }) => nodeId === member.nodeId)
    const text = serverProperties(plan, member, existsSync(file) ? {} : shared)
    const isChanged = update(file, old && serverProperties(before, old), text)
    if (isChanged) changed.push(file)
    if (!isNamed) continue
    // A node's own file may have newer keys, without which its secrets would be lost.
    if (!existsSync(join(folder, SECRETS_KEY))) replaceFile(join(folder, SECRETS_KEY), keys)
    const certificate = issueForNode(authority, { ...member, clusterId }, days)
    replaceFile(join(folder, CA_CERTIFICATE), trusted)
    replaceFile(join(folder, NODE_CERTIFICATE), certificate)
    const name = `node-${member.nodeId}.pem`
    if (isPod(member)) write(`kubernetes/${name}`, certificate)
    if (!existsSync(join(dir, name))) continue
    write(name, certificate)
    if (old === undefined) adopted.push(member.nodeId)
  }
  const scraping = known.length === 0 ? undefined : prometheusConfiguration(before)
  update(join(dir, 'prometheus/prometheus.yml'), scraping, prometheusConfiguration(plan))
  copy([CA_CERTIFICATE, SCRAPER_PASSWORD], dir, join(dir, 'prometheus'))
  copy(RULE_FILES, join(PACKAGE_ROOT, 'deploy/prometheus'), join(dir, 'prometheus'))
  if (members.some(isPod)) copy(SECRET_FILES, dir, join(dir, 'kubernetes'))
  write(MEMBERS, `${JSON.stringify(members, null, 2)}\n`)
  return { known, named, adopted, changed, removed }
}

const folderOf = (dir: string, { nodeId }: Member): string => join(dir, `node-${nodeId}`)
const isPod = ({ hosts }: Member): boolean => hosts.some((host) => host.endsWith('.svc'))

/** Settings that say which node a file belongs to. */
const IDENTITY = /^(node\.id|broker\.(id|rack)|process\.roles|controller\.quorum\.|sasl\.first\.)/

/** Returns what the owner has added to, or changed in, every folder that is still in `dir`. */
function sharedSettings(dir: string, plan: ClusterPlan): Record<string, string> {
  const valuesIn = (text: string) => new Map(parseProperties(text).map((it) => [it.name, it.value]))
  const [first = [], ...others] = plan.members.flatMap((member) => {
    const file = join(folderOf(dir, member), SETTINGS_FILE)
    if (!existsSync(file)) return []
    const generated = valuesIn(serverProperties(plan, member))
    const isShared = ([name, value]: [string, string]) =>
      generated.get(name) !== value &&
      !IDENTITY.test(name) &&
      !(/(listeners|address)$/.test(name) && member.hosts.some((host) => value.includes(host)))
    return new Map([...valuesIn(read(file))].filter(isShared))
  })
  const common = [...first].filter(([name, value]) => others.every((it) => it.get(name) === value))
  return Object.fromEntries(common)
}

function readMembers(dir: string): Member[] {
  const file = join(dir, MEMBERS)
  if (!existsSync(file)) return []
  const text = read(file)
  try {
    return (JSON.parse(text) as Member[]).map((one) => ({ ...one, hosts: [...one.hosts] }))
  } catch (cause) {
    throw new UserError(`${file} is not a list of nodes: restore it`, EXIT.failure, { cause })
  }
}

const isEmpty = (dir: string): boolean =>
  !existsSync(dir) || onFile(dir, () => readdirSync(dir)).length === 0

/** A directory with a certificate for a node belongs to a cluster that has this node. */
function expectAllNamed(dir: string, named: readonly Member[]): void {
  if (isEmpty(dir)) return
  const ids = readdirSync(dir).flatMap((name) => /^node-(\d+)\.pem$/.exec(name)?.[1] ?? [])
  const others = ids.filter((id) => !named.some(({ nodeId }) => nodeId === Number(id)))
  if (others.length === 0) return
  throw usage(
    `${dir} has certificates for other nodes (${others.join(', ')}): name the cluster's present ` +
      'nodes first, and add new ones in a second run',
  )
}

/** Keys must not be spread among other files, such as those of a project. */
function expectPrivate(dir: string): void {
  if (isEmpty(dir) || process.platform === 'win32' || (statSync(dir).mode & 0o077) === 0) return
  throw usage(`other users can read ${dir}: name a new directory with --dir, or chmod 700 it`)
}

/** Returns the values that the directory has, and generates the others. */
function credentialsIn(
  dir: string,
  authority: Authority | undefined,
): Omit<ClusterPlan, 'members'> {
  const kept = (name: string, form: RegExp, expected: string): string | undefined => {
    const file = join(dir, name)
    if (!existsSync(file)) return undefined
    const value = read(file).trim()
    if (form.test(value)) return value
    throw usage(`${file} must contain ${expected}`)
  }
  const password = (name: string): string => {
    const value = kept(name, /^[\w-]+$/, "only letters, digits, '-' and '_'")
    if (value !== undefined || !existsSync(join(dir, MEMBERS))) return value ?? newPassword()
    throw usage(`${join(dir, name)} is missing: write the current password to it`)
  }
  return {
    clusterId:
      kept(CLUSTER_ID, /^[\w-]{22}$/, 'a cluster ID, which has 22 base64url characters') ??
      (authority && clusterIdOf(authority)) ??
      newUuid(realRandom),
    adminPassword: password(ADMIN_PASSWORD),
    scraperPassword: password(SCRAPER_PASSWORD),
  }
}

/** Returns the text of the cluster's key file. Only the first run generates one. */
function keysIn(dir: string): string {
  const file = join(dir, SECRETS_KEY)
  if (!existsSync(file)) {
    if (existsSync(join(dir, MEMBERS))) throw usage(`${file} is missing: copy it from a node`)
    return newKeyFile()
  }
  const text = read(file)
  new Vault(text) // Throws UserError if a key is invalid.
  return text
}

/**
 * Writes a file that its owner may have edited. `before` and `after` are the generated texts of the
 * last run and of this one. Only the lines that differ between them, and were not edited, change.
 * Returns true if it has changed an existing file.
 */
function update(file: string, before: string | undefined, after: string): boolean {
  if (!existsSync(file)) {
    replaceFile(file, after)
    return false
  }
  const [old, wanted] = [(before ?? after).split('\n'), after.split('\n')]
  const [removed, added] = [
    old.filter((line) => !wanted.includes(line)),
    wanted.filter((line) => !old.includes(line)),
  ]
  if (removed.length + added.length === 0) return false
  const text = read(file)
  if (text === before) {
    replaceFile(file, after)
    return true
  }
  const lines = text.split(/\r?\n/)
  // The order of a node's settings does not matter, so their number may change.
  const canPair = removed.length === added.length || file.endsWith(SETTINGS_FILE)
  if (canPair && removed.every((line) => lines.includes(line))) {
    const kept = lines.flatMap((line) =>
      removed.includes(line) ? (added[removed.indexOf(line)] ?? []) : line,
    )
    const more = added.slice(removed.length).map((line) => `\n${line}`)
    replaceFile(file, more.length === 0 ? kept.join('\n') : `${kept.join('\n')}${more.join('')}\n`)
    return true
  }
  printStatus(`warning: ${file} was edited, so set these yourself:\n${added.join('\n')}`)
  return false
}

function copy(names: readonly string[], from: string, to: string): void {
  for (const name of names) replaceFile(join(to, name), read(join(from, name)))
}

function report(dir: string, { known, named, adopted, changed, removed }: Outcome): void {
  for (const member of named) print(folderOf(dir, member))
  for (const member of removed) {
    printStatus(
      `node ${member.nodeId} is left out: delete ${folderOf(dir, member)} once it is stopped`,
    )
  }
  if (removed.length > 0) {
    printStatus(
      `restart Prometheus with ${join(dir, 'prometheus')}, and hand out ${join(dir, CLIENT_FILE)}`,
    )
  }
  const existing = [...adopted, ...known.map(({ nodeId }) => nodeId)]
  const added = named.filter(({ nodeId }) => !existing.includes(nodeId))
  const client = join(dir, CLIENT_FILE)
  const access = [
    '-b',
    hostPort(kafkaAddress((known.find((one) => !removed.includes(one)) ?? named[0])!)),
    '--command-config',
    client,
  ]
  if (named.some(isPod)) {
    printStatus(`${join(dir, 'kubernetes')} has the files for the Secret of the Helm chart`)
    return
  }
  if (adopted.length > 0) {
    printStatus('copy each renewed node-ID.pem to its node, which loads it without a restart')
    printStatus(
      'a new folder has no data: before you start a node from it, set its log.dirs to the ' +
        "node's present directories",
    )
  } else if (added.length < named.length) {
    printStatus(
      `copy each renewed ${NODE_CERTIFICATE} to its node, which loads it without a restart`,
    )
  }
  for (const file of changed)
    printStatus(`${file} has changed: copy it to its node, and restart that node`)
  if (added.length === 0) return
  const ids = added.map(({ nodeId }) => String(nodeId))
  const next =
    existing.length === 0
      ? [
          commandOf('odradek cluster health', [], access),
          commandOf('prometheus', [], [`--config.file=${join(dir, 'prometheus/prometheus.yml')}`]),
        ]
      : [commandOf('odradek node add', ids, access)]
  printStatus(
    'copy each new folder to its machine, and run `odradek start FOLDER` there. Then run:',
  )
  for (const command of next) printStatus(`  ${command}`)
  printStatus(`keep ${dir}, whose CA you need to renew the certificates and to add nodes`)
}

const read = (file: string): string =>
  decodeText(
    onFile(file, () => readFileSync(file)),
    file,
  )
const usage = (message: string) => new UserError(message, EXIT.usage)
