/** Checks every deletion from the object store, by any cluster, against what this cluster needs. */
import type { SimBucket } from '../../../base/sim/object-store.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { claimOf, namespaceOf } from '../../../kafka/metadata/tier/store-claim.ts'
import { type Catalog, catalogKey, nameOf, type Summary } from '../../../node/backup/catalog.ts'
import {
  decodeDocument,
  type Manifest,
  type Span,
  tierDirectory,
} from '../../../storage/tier/format.ts'
import type { Violation } from '../../checkers/history.ts'
import { STORE } from '../faults/store-steps.ts'
import type { SimCluster } from '../runner/cluster.ts'

export class StoreWatch {
  readonly violations: Violation[] = []
  readonly #bucket: SimBucket
  /** The time of the last cut of each backup, by its ID. */
  readonly #cutsMs = new Map<string, number>()
  /** The newest image that any node has applied. */
  #image: MetadataImage | undefined

  constructor(cluster: SimCluster, retentionMs: number) {
    this.#bucket = cluster.sim.bucket(STORE)
    this.#bucket.onDelete = (key) => {
      cluster.countCheck('deleted-object')
      const isSummary = key.startsWith(`backups/${this.#namespace}/`)
      const reason = isSummary && retentionMs < 0 ? 'its retention' : this.#userOf(key)
      if (reason === undefined) return
      const message = `${key} was deleted at ${cluster.nowMs} ms, despite ${reason}`
      this.violations.push({ checker: 'deleted-object', message })
    }
    const { onStarted } = cluster
    cluster.onStarted = (node, running) => {
      onStarted(node, running)
      const note = (image: MetadataImage) => {
        if (image.offset > (this.#image?.offset ?? -1)) this.#image = image
      }
      note(running.quorum.image)
      running.quorum.onApplied(note)
      const serve = running.backups.serve.bind(running.backups)
      running.backups.serve = (body) => {
        const [, id] = /^\["savePositions","([\w-]+)\./.exec(String(body)) ?? []
        if (id !== undefined) this.#cutsMs.set(id, cluster.nowMs)
        return serve(body)
      }
    }
  }

  /** The sequence number of the cluster's last renewal in the store. */
  get sequence(): number {
    return (this.#image && claimOf(this.#image)?.storedSequence) ?? 0
  }

  get #namespace(): string {
    return (this.#image && (namespaceOf(this.#image) ?? this.#image.clusterId)) ?? ''
  }

  has(backupId: string): boolean {
    return this.#bucket.objects.has(`backups/${this.#namespace}/${backupId}`)
  }

  cutMs(backupId: string): number {
    return this.#cutsMs.get(backupId) ?? Number.POSITIVE_INFINITY
  }

  #document<T>(key: string): T | undefined {
    const bytes = this.#bucket.objects.get(key)
    return bytes && decodeDocument<T>(key, bytes)
  }

  /** Names the tier or the backup of this cluster that refers to the object, if any. */
  #userOf(key: string): string | undefined {
    if (!/\.(log|meta|page|manifest)$|\/catalogs\//.test(key)) return undefined
    for (const { name, id, partitions } of this.#image?.topics.values() ?? []) {
      for (const { index, tier } of partitions) {
        const directory = tierDirectory(this.#namespace, id, index)
        if (this.#lists(directory, tier?.range.manifest, key)) return `the tier of ${name}-${index}`
      }
    }
    for (const other of this.#bucket.objects.keys()) {
      if (!other.startsWith(`backups/${this.#namespace}/`)) continue
      const summary = this.#document<Summary>(other)!
      if (!this.#cutsMs.has(summary.id)) continue
      const catalog = catalogKey(nameOf(summary))
      const topics = this.#document<Catalog>(catalog)?.topics ?? []
      const parts = topics.flatMap(({ partitions }) => partitions.flatMap(({ copy }) => copy.parts))
      if (
        key === catalog ||
        parts.some((part) => this.#lists(part.directory, part.manifest, key))
      ) {
        return `backup ${summary.id}`
      }
    }
    return undefined
  }

  #lists(directory: string, manifest: string | undefined, key: string): boolean {
    if (!manifest || !key.startsWith(directory)) return false
    const root = this.#document<Manifest>(`${directory}${manifest}.manifest`)
    const { pages = [], objects = [] } = root ?? {}
    const paged = pages.flatMap(
      ({ name }) => this.#document<Span[]>(`${directory}${name}.page`) ?? [],
    )
    const names = [manifest, ...[...pages, ...paged, ...objects].map(({ name }) => name)]
    return names.includes(key.slice(directory.length).split('.')[0]!)
  }
}
