/** The dependencies that the parts of `Partitions` share. */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'
import type { ReplicaDeps } from '../../replication/role.ts'
import type { LogStore } from '../../storage/log/store/store.ts'
import type { LogEnd, LogEndQuery } from './log-ends.ts'

/** The dependencies of a part that only sends requests to the controller. */
export interface ReportingDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly logger: Logger
  readonly controller: ControllerPort
  /** This process's broker epoch, or -1 while it is not registered. */
  brokerEpoch(): number
}

export interface ReplicaContext extends ReportingDeps {
  readonly store: LogStore
  /** Returns the latest metadata image. */
  image(): MetadataImage
  /** Queries another node's log ends. Resolves to undefined if it does not respond. */
  askLogEnds(id: number, queries: readonly LogEndQuery[]): Promise<readonly LogEnd[] | undefined>
  readonly readRange: ReplicaDeps['readRange']
}
