/**
 * Reads and writes `meta.properties`, which names the node and cluster that own a directory. It is
 * written at the first start in Kafka's format (version 1). A directory of another node or cluster
 * is rejected before anything in it is modified.
 */

import { assert } from '../../../base/assert.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { makeDurably } from '../../../base/directories.ts'
import type { Disk, DiskLock } from '../../../base/disk.ts'
import { UserError } from '../../../base/errors.ts'
import type { Random } from '../../../base/random.ts'
import { decodeLoosely } from '../../../base/text.ts'
import { parseProperties } from '../../config/properties.ts'

export interface MetaProperties {
  /** Undefined if the file was written before the node knew its cluster ID. */
  readonly clusterId: string | undefined
  readonly nodeId: number
  /** 22 characters, base64url. */
  readonly directoryId: string
}

export const META_PROPERTIES = 'meta.properties'

/** Kafka reserves directory IDs below this value. */
const RESERVED_IDS = 100

/** 16 bytes in base64url without padding: the last character has four bits that are zero. */
const UUID = /^[A-Za-z0-9_-]{21}[AQgw]$/

/** Generates a UUID as Kafka does: 16 bytes in unpadded base64url, never starting with '-'. */
export function newUuid(random: Random): string {
  for (;;) {
    const bytes = random.bytes(16)
    bytes[6] = (bytes[6]! & 0x0f) | 0x40
    bytes[8] = (bytes[8]! & 0x3f) | 0x80
    const text = bytes.toString('base64url')
    const isReserved = bytes.readBigUInt64BE(0) === 0n && bytes.readBigUInt64BE(8) < RESERVED_IDS
    if (!isReserved && !text.startsWith('-')) return text
  }
}

/** Returns undefined for a new directory. Throws UserError if the file is invalid. */
export function readMetaProperties(disk: Disk, directory: string): MetaProperties | undefined {
  const path = `${directory}/${META_PROPERTIES}`
  if (!disk.exists(path)) return undefined
  const values = new Map<string, string>()
  const reject = (why: string): never => {
    throw new UserError(`${path} ${why}: use another directory, or restore the file`)
  }
  const text = decodeLoosely(disk.readFile(path))
  const origin = originOf(text)
  if (origin === 'corrupt') {
    throw new UserError(
      `${path} is corrupt, or was edited without removing the checksum in line 1: restore it, ` +
        'or remove it and start the node to see the lines that it should contain',
    )
  }
  for (const { name, value } of parseProperties(text)) values.set(name, value)
  if (values.get('version') !== '1') reject('does not have version=1')
  const nodeId = Number(values.get('node.id') ?? reject('has no node.id'))
  if (!Number.isInteger(nodeId) || nodeId < 0)
    reject(`has an invalid node.id (${values.get('node.id')})`)
  const directoryId = values.get('directory.id') ?? reject('has no directory.id')
  if (!UUID.test(directoryId)) reject(`has an invalid directory.id (${directoryId})`)
  const clusterId = values.get('cluster.id')
  if (origin === 'kafka') {
    const odd = values.keys().find((name) => !NAMES.has(name))
    if (odd !== undefined) reject(`has an unknown property (${odd})`)
    if (clusterId === undefined) reject('has no cluster.id')
    else if (!UUID.test(clusterId)) reject(`has an invalid cluster.id (${clusterId})`)
  }
  return { clusterId, nodeId, directoryId }
}

/** True if `meta.properties` has no checksum: Kafka's tools or an operator wrote it. */
export function isOfKafka(disk: Disk, directory: string): boolean {
  return originOf(decodeLoosely(disk.readFile(`${directory}/${META_PROPERTIES}`))) === 'kafka'
}

/**
 * Prefix of the checksum line, which Kafka reads as a comment. The checksum detects corruption that
 * would change the node ID or cluster ID.
 */
const CHECKSUM = '#crc32c='
/** The properties that Kafka writes. Only older files have `broker.id`. */
const NAMES: ReadonlySet<string> = new Set([
  'version',
  'cluster.id',
  'node.id',
  'broker.id',
  'directory.id',
])
/**
 * Matches the start of a file that Kafka wrote: an empty comment line, or a property name if an
 * operator has removed that line.
 */
const KAFKA_BEGINNING = /^(#\r?\n|[a-z])/

function checksumOf(text: string): string {
  return crc32c(Buffer.from(text)).toString(16).padStart(8, '0')
}

/**
 * Identifies the program that wrote the file. Kafka's files have no checksum and are trusted as
 * they are, so an Odradek file with a corrupt first line must not be mistaken for one.
 */
function originOf(text: string): 'odradek' | 'kafka' | 'corrupt' {
  if (!text.startsWith(CHECKSUM)) return KAFKA_BEGINNING.test(text) ? 'kafka' : 'corrupt'
  return hasValidChecksum(text) ? 'odradek' : 'corrupt'
}

/** Serializes property lines, preceded by their checksum. */
export function withChecksum(lines: readonly string[]): Buffer {
  const text = `${lines.join('\n')}\n`
  return Buffer.from(`${CHECKSUM}${checksumOf(text)}\n${text}`)
}

/** Verifies the checksum that `withChecksum` wrote. */
export function hasValidChecksum(text: string): boolean {
  if (!text.startsWith(CHECKSUM)) return false
  const end = text.indexOf('\n')
  return text.slice(CHECKSUM.length, end) === checksumOf(text.slice(end + 1))
}

async function write(disk: Disk, directory: string, meta: MetaProperties): Promise<void> {
  const lines = [
    `cluster.id=${meta.clusterId ?? ''}`,
    `directory.id=${meta.directoryId}`,
    `node.id=${meta.nodeId}`,
    'version=1',
  ].filter((line) => line !== 'cluster.id=')
  await disk.replaceFile(`${directory}/${META_PROPERTIES}`, withChecksum(lines))
}

/**
 * Locks the metadata directory, unless it is also a log directory, which has its own lock. Throws
 * UserError if another process holds the lock.
 */
export async function lockMetadataDirectory(
  disk: Disk,
  directory: string,
  logDirectories: readonly string[],
): Promise<DiskLock | undefined> {
  if (logDirectories.includes(directory)) return undefined
  await makeDurably(disk, directory)
  const lock = disk.lock(`${directory}/.lock`)
  if (lock !== undefined) return lock
  throw new UserError(
    `${directory} is in use by another process: stop it, or use another directory`,
  )
}

/** The identity recorded in this node's directories. */
export interface Claim {
  /** Undefined if the node has not joined a cluster yet. */
  readonly clusterId: string | undefined
  readonly nodeId: number
  /** Keyed by path: the log directories in configured order, then the metadata directory. */
  readonly directoryIds: ReadonlyMap<string, string>
  /** IDs of the directories that hold topic logs. */
  readonly logDirectoryIds: readonly string[]
  /** The directory that holds the metadata log. */
  readonly metadataDirectory: string
}

export interface Identity extends Claim {
  readonly clusterId: string
}

export interface IdentityOptions {
  readonly disk: Disk
  readonly random: Random
  readonly nodeId: number
  readonly directories: readonly string[]
  /** The directory that holds the metadata log. Defaults to the first of `directories`. */
  readonly metadataDirectory?: string | undefined
  /** The configured metadata directory, which may differ from the current one. */
  readonly wantedMetadataDirectory?: string | undefined
  /** The configured cluster ID. If undefined, it is read from the directories. */
  readonly clusterId?: string | undefined
}

/**
 * Reads `meta.properties` of each directory without writing anything. Throws UserError for a
 * directory of another node or cluster.
 */
export function checkOwners(
  disk: Disk,
  directories: readonly string[],
  owner: Pick<IdentityOptions, 'nodeId' | 'clusterId'>,
): { found: ReadonlyMap<string, MetaProperties | undefined>; clusterId: string | undefined } {
  const { nodeId } = owner
  const found = new Map<string, MetaProperties | undefined>()
  let clusterId = owner.clusterId
  for (const directory of directories) {
    const meta = readMetaProperties(disk, directory)
    found.set(directory, meta)
    if (meta === undefined) continue
    if (meta.nodeId !== nodeId) {
      throw new UserError(
        `${directory} belongs to node ${meta.nodeId}, and this is node ${nodeId}: ` +
          'change node.id or use another directory',
      )
    }
    if (meta.clusterId !== undefined && clusterId !== undefined && meta.clusterId !== clusterId) {
      throw new UserError(foreign(directory, meta.clusterId, clusterId))
    }
    clusterId ??= meta.clusterId
  }
  return { found, clusterId }
}

/**
 * Checks all directories, then formats the new ones. Throws UserError if a directory belongs to
 * another node or cluster, or if two directories disagree.
 */
export async function claimDirectories(options: IdentityOptions): Promise<Claim> {
  const { disk, random, nodeId, directories } = options
  assert(directories.length > 0, 'a node has a directory')
  const { metadataDirectory = directories[0]!, wantedMetadataDirectory = metadataDirectory } =
    options
  const all = [...new Set([...directories, metadataDirectory, wantedMetadataDirectory])]
  const { found, clusterId } = checkOwners(disk, all, options)
  for (const directory of all) await makeDurably(disk, directory)
  const directoryIds = new Map<string, string>()
  for (const directory of all) {
    const meta = found.get(directory)
    const directoryId = meta?.directoryId ?? newUuid(random)
    directoryIds.set(directory, directoryId)
    if (meta !== undefined && meta.clusterId === clusterId) continue
    await write(disk, directory, { clusterId, nodeId, directoryId })
  }
  assert(new Set(directoryIds.values()).size === all.length, 'directory ids differ')
  const logDirectoryIds = directories.map((directory) => directoryIds.get(directory)!)
  return { clusterId, nodeId, directoryIds, logDirectoryIds, metadataDirectory }
}

/**
 * Writes the cluster ID to the node's directories once it is known from the metadata. Throws
 * UserError if they belong to another cluster.
 */
export async function adoptClusterId(
  disk: Disk,
  claim: Claim,
  clusterId: string,
): Promise<Identity> {
  const { nodeId, directoryIds } = claim
  const [first] = directoryIds.keys()
  if (claim.clusterId !== undefined && claim.clusterId !== clusterId) {
    throw new UserError(foreign(first!, claim.clusterId, clusterId))
  }
  if (claim.clusterId === undefined) {
    for (const [directory, directoryId] of directoryIds) {
      await write(disk, directory, { clusterId, nodeId, directoryId })
    }
  }
  return { ...claim, clusterId }
}

const foreign = (directory: string, owner: string, clusterId: string) =>
  `${directory} belongs to cluster ${owner}, not to ${clusterId}: use another directory`
