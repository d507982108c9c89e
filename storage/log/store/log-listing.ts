/** Finds the logs in a node's log directories, and reads their topic IDs. */

import { Slices } from '../../../base/slices.ts'
import { PARTITION_METADATA, parseTopicId, readTopicIdFile } from '../files/checkpoints.ts'
import { ForeignDirectories } from './foreign-files.ts'
import { isNeverSynced } from './found-logs.ts'
import type { LogDirectory, StoreContext } from './log-directory.ts'
import type { ListedLog } from './log-opener.ts'
import { type LogLocation, pathOf } from './log-paths.ts'
import { REMOVED } from './removals.ts'

const NAME = /^([a-zA-Z0-9._-]{1,249})-(\d{1,10})$/
const METADATA_TOPIC = '__cluster_metadata'

export class LogListing {
  readonly #deps: StoreContext
  readonly #foreign: ForeignDirectories
  /** Topic IDs of the logs found at startup, keyed by directory. */
  readonly #topicIds = new Map<string, string>()
  /** Corrupt topic ID files that have already been logged. */
  readonly #corruptIds = new Set<string>()

  constructor(deps: StoreContext) {
    this.#deps = deps
    this.#foreign = new ForeignDirectories(deps)
  }

  /** Like `logs`, but yields to the event loop, since there may be thousands of cold files. */
  async load(): Promise<ListedLog[]> {
    const slices = new Slices(this.#deps.clock)
    const found: ListedLog[] = []
    for (const one of this.logs()) {
      if (one.topicId !== undefined) this.#topicIds.set(pathOf(one), one.topicId)
      found.push(one)
      if (slices.isOver()) await slices.rest()
    }
    return found
  }

  *logs(): Generator<ListedLog> {
    for (const parent of this.#deps.directories) {
      for (const { name, isDirectory } of this.#deps.disk.list(parent.path)) {
        if (!isDirectory) continue
        const match = NAME.exec(name)
        if (match === null || REMOVED.test(name) || match[1] === METADATA_TOPIC) continue
        const place = { topic: match[1]!, partition: Number(match[2]), parent: parent.path }
        const topicId = this.#topicIds.get(pathOf(place))
        if (topicId === undefined && this.#foreign.has(parent, name)) continue
        yield { ...place, topicId: topicId ?? this.#topicIdOf(parent, place) }
      }
    }
  }

  /** Drops the cached topic ID of a directory that a new log is about to use. */
  forget(directory: string): void {
    this.#topicIds.delete(directory)
  }

  #topicIdOf(parent: LogDirectory, place: LogLocation): string | undefined {
    const { disk, logger, probe } = this.#deps
    const path = `${pathOf(place)}/${PARTITION_METADATA}`
    const text = readTopicIdFile(disk, pathOf(place))
    const topicId = text === undefined ? undefined : parseTopicId(text)
    if (text === undefined || topicId !== undefined || this.#corruptIds.has(path)) return topicId
    if (isNeverSynced(disk, parent, place)) return undefined
    this.#corruptIds.add(path)
    probe.corruptCheckpoints++
    logger.error('The topic ID file of a log is corrupt', { event: 'log.topic_id_corrupt', path })
    return undefined
  }
}
