/** The call with which a node downloads the metadata files of another one, to repair its own. */

import type { Disk } from '../../base/disk.ts'
import { StorageError } from '../../base/errors.ts'
import { RpcError } from '../../base/rpc.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'
import { type LogFiles, listLogFiles } from '../../kafka/metadata/quorum/repair/log-files.ts'
import type { RepairPeers } from '../../kafka/metadata/quorum/repair/metadata-log-repair.ts'
import { metadataFilesRequest, metadataFilesResponse } from '../../proto/codecs.ts'
import type { MetadataFilesRequest } from '../../proto/generated/messages.ts'
import { CLUSTER_METADATA } from '../../proto/methods.ts'
import { readAround } from '../../storage/log/files/unreadable.ts'
import { type CallRoute, callRoute, unlessFailed } from './call-route.ts'
import { helloOf, type SelfIdentity } from './hello.ts'
import type { Mesh } from './mesh.ts'
import { askStatus } from './status.ts'

const TIMEOUT_MS = 3000
const CHUNK_BYTES = 1024 * 1024

export interface MetadataFilesDeps {
  readonly self: SelfIdentity
  readonly mesh: Pick<Mesh, 'peers' | 'meet'>
  readonly disk: Disk
  /** The metadata directory. */
  readonly directory: string
  /** See `RaftQuorum.filesVersion`. */
  version(): string
}

export class MetadataFiles implements RepairPeers {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: MetadataFilesDeps
  readonly #downloads = new Map<number, { readonly listing: string; readonly files: LogFiles }>()

  constructor(deps: MetadataFilesDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [metadataFilesRequest, metadataFilesResponse], (request) =>
      this.#answer(request),
    )
  }

  nodeIds(): number[] {
    return this.#deps.mesh.peers.states().map(({ nodeId }) => nodeId)
  }

  meet(brokers: MetadataImage['brokers']): void {
    this.#deps.mesh.meet(brokers)
  }

  forget(): void {
    this.#downloads.clear()
  }

  fetch(nodeId: number): Promise<LogFiles | undefined> {
    return this.#ifReachable(nodeId, () => this.#download(nodeId))
  }

  async isLeader(nodeId: number): Promise<boolean> {
    const { self, mesh } = this.#deps
    const ask = () => askStatus({ self, peers: mesh.peers }, nodeId, {}, TIMEOUT_MS)
    const status = await this.#ifReachable(nodeId, ask)
    return status?.leaderId === nodeId
  }

  /** A link is only up after a handshake, which rejects nodes of another cluster. */
  async #ifReachable<T>(nodeId: number, call: () => Promise<T>): Promise<T | undefined> {
    return this.#deps.mesh.peers.isUp(nodeId) ? unlessFailed(call) : undefined
  }

  async #download(nodeId: number): Promise<LogFiles | undefined> {
    const { version, files: listed } = await this.#request(nodeId, '', 0)
    const listing = JSON.stringify([version, listed])
    const known = this.#downloads.get(nodeId)
    if (known?.listing === listing) return known.files
    const files = new Map<string, Buffer>()
    for (const { name, sizeBytes } of listed) {
      const chunks: Uint8Array[] = []
      for (let position = 0; position < sizeBytes;) {
        const chunk = await this.#request(nodeId, name, position)
        // After a truncation, the chunks could belong to two different histories.
        if (chunk.version !== version || chunk.data.length === 0) return undefined
        chunks.push(chunk.data)
        position += chunk.data.length
      }
      files.set(name, Buffer.concat(chunks, sizeBytes))
    }
    this.#downloads.set(nodeId, { listing, files })
    return files
  }

  async #request(nodeId: number, name: string, position: number) {
    const { self, mesh } = this.#deps
    const request = metadataFilesRequest.encode({ hello: helloOf(self, nodeId), name, position })
    const response = await mesh.peers.peer(nodeId).call(CLUSTER_METADATA, request, TIMEOUT_MS)
    return metadataFilesResponse.decode(response)
  }

  #answer({ name, position }: MetadataFilesRequest) {
    const { self, disk, directory } = this.#deps
    const version = `${self.incarnationId}/${this.#deps.version()}`
    try {
      const files = listLogFiles(disk, directory)
      if (name === '') return { version, files }
      if (position < 0 || !files.some((file) => file.name === name)) {
        throw new RpcError('unavailable', `no metadata file ${name} with position ${position}`)
      }
      using file = disk.open(`${directory}/${name}`, 'read')
      const chunk = Buffer.alloc(Math.max(0, Math.min(CHUNK_BYTES, file.size() - position)))
      return { version, data: chunk.subarray(0, readAround(file, chunk, position)) }
    } catch (error) {
      throw error instanceof StorageError ? new RpcError('unavailable', error.message) : error
    }
  }
}
