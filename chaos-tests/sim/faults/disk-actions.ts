/**
 * Implements the operator's actions on the disks of a stopped node. An action is skipped unless
 * `SurvivingCopies` confirms that the data it destroys survives elsewhere.
 */
import type { SimCopy } from '../../../base/sim/world.ts'
import { META_PROPERTIES } from '../../../kafka/metadata/identity/meta-properties.ts'
import { VOTER_ID } from '../../../kafka/metadata/identity/voter-identity.ts'
import { QUORUM_STATE } from '../../../kafka/metadata/quorum/quorum-state.ts'
import { METADATA_TOPIC } from '../../../kafka/metadata/quorum/raft-log.ts'
import { METADATA_DISK, type SimNode } from '../runner/cluster.ts'
import { filesBelow } from './corruption.ts'
import type { DiskAct, Lose, OfDisk, Restore, TopicPartition } from './operator-actions.ts'
import type { DataLoss, SurvivingCopies } from './surviving-copies.ts'

const DISKS_MAX = 3
const CHECKPOINT = /\/(leader-epoch-checkpoint|[a-z-]+-offset-checkpoint)(\.sum)?$/

/**
 * A node detects a restored backup by the disk's generation number, which advances only
 * periodically. Restoring a backup younger than this may go undetected.
 */
const RECENT_BACKUP_MS = 6000
/** The files that hold a node's metadata log and its Raft votes. */
const METADATA = [`${METADATA_TOPIC}-0`, QUORUM_STATE, VOTER_ID]

/** A backup that the operator has taken. */
export interface SavedFiles {
  readonly atMs: number
  readonly byPath: ReadonlyMap<string, SimCopy>
}

/**
 * The second half of an action, such as putting a disk back. It runs after the node has been
 * stopped a second time, and returns a description of what it did.
 */
export type Return = () => string

export interface Done {
  readonly what: string
  /** Undoes the action after the node has run for `runsMs`. */
  readonly comesBack?: Return
  /**
   * True if the node cannot start until `comesBack` has run. In that case `comesBack` must also run
   * when all faults are healed.
   */
  readonly isNeeded?: boolean
}

const NOTHING: Done = { what: 'skipped: nothing to act on' }
const SPARED_COPY: Done = { what: 'skipped: this is the only intact copy' }
const STILL_BROKEN: Done = { what: `skipped: ${META_PROPERTIES} has not been put back yet` }

export class DiskWork {
  readonly #copies: SurvivingCopies
  readonly #nowMs: () => number
  /** Nodes whose metadata was restored from a backup and that have not started since. */
  readonly #rolledBack = new Set<SimNode>()
  /**
   * Nodes whose `meta.properties` the operator has yet to put back. Their disks are left alone,
   * because a copy taken now would bring back the broken file after the intact one.
   */
  readonly #withoutIdentity = new Set<SimNode>()
  #diskCount = 0

  constructor(copies: SurvivingCopies, nowMs: () => number) {
    this.#copies = copies
    this.#nowMs = nowMs
  }

  /** Takes the backup that a `restore` action puts back later. */
  save(node: SimNode, act: Restore): SavedFiles | undefined {
    if (this.#withoutIdentity.has(node)) return undefined
    const folder = folderOf(node, act)
    const paths = {
      node: node.directories,
      disk: [diskOf(node, act)],
      partition: folder === undefined ? [] : [folder],
    }
    const byPath = new Map(paths[act.what].map((path) => [path, node.host.copy(path)]))
    return { atMs: this.#nowMs(), byPath }
  }

  do(act: DiskAct, nodes: readonly SimNode[], saved?: SavedFiles): Done {
    const node = nodes[0]!
    // Mutation test: operator-copies-broken-identity
    if (this.#withoutIdentity.has(node)) return STILL_BROKEN
    switch (act.name) {
      case 'add-disk':
        return { what: nodes.map((one) => this.#addDisk(one, act.isInFront)).join(', ') }
      case 'add-metadata-disk':
        for (const one of nodes) one.metadataDisk ??= METADATA_DISK
        return { what: METADATA_DISK }
      case 'swap-disk':
      case 'miss-disk':
      case 'repair-disk':
        return this.#takeOut(node, act)
      case 'restore':
        return this.#restore(node, act, saved)
      case 'lose':
        return this.#lose(node, act)
    }
  }

  /**
   * Applies the manual's rule for restoring a voter: it must either start while all other voters
   * are running, or start without metadata.
   *
   * A restored voter cannot detect that it has lost entries it once acknowledged. Together with a
   * lagging voter, it could elect a leader that lacks them while the only up-to-date voter is down.
   * Waiting for enough voters to rule that out would block every restart while a node is offline.
   */
  beforeStart(node: SimNode): void {
    if (!this.#rolledBack.delete(node) || this.#copies.areOthersCaughtUp(node.id)) return
    node.diskLife++
    for (const directory of node.directories) {
      for (const name of METADATA) node.host.replace(`${directory}/${name}`, undefined)
    }
  }

  #addDisk(node: SimNode, isInFront: boolean): string {
    if (node.disks.length >= DISKS_MAX) return 'skipped: the node has enough disks'
    const disk = `/more${++this.#diskCount}`
    node.disks = isInFront ? [disk, ...node.disks] : [...node.disks, disk]
    return disk
  }

  #takeOut(node: SimNode, act: OfDisk): Done {
    const isRepaired = act.name === 'repair-disk'
    const disk = diskOf(node, act)
    const rest = node.disks.filter((one) => one !== disk)
    if (isRepaired && (rest.length === 0 || disk === node.metadataDisk)) {
      return { what: 'skipped: the node has no other disk' }
    }
    if (!this.#admitLoss(node, [disk])) return SPARED_COPY
    const copy = node.host.copy(disk)
    node.host.replace(disk, undefined)
    if (isRepaired) node.disks = rest
    if (act.name === 'swap-disk') return { what: `${disk} is empty` }
    return {
      what: `${disk} is missing`,
      comesBack: () => {
        // Mounting the disk again hides whatever the node has written to the mount point.
        if (!isRepaired && !this.#admitLoss(node, [disk])) return SPARED_COPY.what
        node.host.replace(disk, copy)
        node.diskLife++
        if (isRepaired) node.disks = act.isInFront ? [disk, ...node.disks] : [...node.disks, disk]
        return `${disk} is back`
      },
    }
  }

  #restore(node: SimNode, act: Restore, saved: SavedFiles | undefined): Done {
    if (saved === undefined) return NOTHING
    // Restore a partition's directory to wherever the partition is now.
    const folder = act.what === 'partition' ? folderOf(node, act) : undefined
    const targets = new Map([...saved.byPath].map(([path, copy]) => [folder ?? path, copy]))
    if (targets.size === 0) return NOTHING
    if (!this.#admitLoss(node, [...targets.keys()])) return SPARED_COPY
    for (const [path, copy] of targets) node.host.replace(path, copy)
    const { disk } = node.host
    const isOf = (path: string) => disk.exists(`${path}/${QUORUM_STATE}`)
    if (targets.keys().some(isOf)) this.#rolledBack.add(node)
    if (this.#nowMs() - saved.atMs < RECENT_BACKUP_MS) node.recentLosses.onRestored()
    const paths = [...targets.keys()].join(', ')
    return { what: `restored ${paths} from a backup taken at ${act.ofMs} ms` }
  }

  #lose(node: SimNode, act: Lose): Done {
    const { disk } = node.host
    const folder = folderOf(node, act)
    if (act.what === 'identity') return this.#loseIdentity(node, act)
    if (folder === undefined) return NOTHING
    const directory = folder.slice(0, folder.lastIndexOf('/'))
    const files = filesBelow(disk, act.what === 'checkpoint' ? directory : folder).filter(
      (path) => {
        return act.what === 'checkpoint' ? CHECKPOINT.test(path) : path.endsWith('.log')
      },
    )
    const isIntact = act.what === 'partition' && !act.isShorter
    const path = isIntact ? folder : files[Math.floor(act.draw * files.length)]
    if (path === undefined) return NOTHING
    const loss = { node, has: isOf(act), isMetadataLost: false, isHidden: act.what === 'segment' }
    if (act.what !== 'checkpoint' && !this.#copies.admit(loss)) return SPARED_COPY
    node.recentLosses.onFileCut(folder, act.isShorter)
    return { what: remove(node, path, act) }
  }

  /** Removes `meta.properties`. The node reports it as missing, and the operator puts it back. */
  #loseIdentity(node: SimNode, act: Lose): Done {
    const path = `${diskOf(node, { disk: Math.floor(act.draw * DISKS_MAX) })}/${META_PROPERTIES}`
    if (!node.host.disk.exists(path)) return NOTHING
    const copy = node.host.copy(path)
    this.#withoutIdentity.add(node)
    const comesBack = () => {
      this.#withoutIdentity.delete(node)
      if (node.host.disk.exists(path.slice(0, path.lastIndexOf('/')))) node.host.replace(path, copy)
      return `${path} is back`
    }
    return { what: remove(node, path, act), comesBack, isNeeded: true }
  }

  /** Asks `SurvivingCopies` whether everything under these paths may be lost or rolled back. */
  #admitLoss(node: SimNode, paths: readonly string[]): boolean {
    const { disk } = node.host
    const isMetadataLost = paths.some((path) => disk.exists(`${path}/quorum-state`))
    const has: DataLoss['has'] = (topic, partition) => {
      const name = `${topic}-${partition}`
      return paths.some((path) => path.endsWith(`/${name}`) || disk.exists(`${path}/${name}`))
    }
    if (!this.#copies.admit({ node, has, isMetadataLost })) return false
    node.diskLife++
    return true
  }
}

const isOf = (act: Lose): DataLoss['has'] => {
  return (topic, partition) => topic === act.topic && partition === act.partition
}

function diskOf({ directories }: SimNode, { disk }: { readonly disk: number }): string {
  return directories[disk % directories.length]!
}

/** Returns the directory of a partition's log on a node. */
function folderOf(
  { host, disks }: SimNode,
  { topic, partition }: TopicPartition,
): string | undefined {
  const folders = disks.map((disk) => `${disk}/${topic}-${partition}`)
  return folders.find((folder) => host.disk.exists(folder))
}

function remove({ host }: SimNode, path: string, { isShorter, draw }: Lose): string {
  if (!isShorter) {
    host.replace(path, undefined)
    return `deleted ${path}`
  }
  const size = host.disk.sizeOf(path)
  // Derive a second random number, since `draw` has already chosen the file.
  const left = Math.floor(size * ((draw * 1000) % 1))
  host.disk.shorten(path, left)
  return `truncated ${path} from ${size} to ${left} bytes`
}
