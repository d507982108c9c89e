/** Reads and records, as the user, which dead letters have been replayed. */

import { ReplayProgress, replayGroupOf } from '../../client/share/replay-progress.ts'
import { offsetCommit } from '../../kafka/api/08-offset-commit.ts'
import { offsetFetch } from '../../kafka/api/09-offset-fetch.ts'
import { retried } from '../cluster/offsets.ts'
import type { UserCluster } from '../cluster/user-cluster.ts'
import { expectPermission, expectSuccess, invalidRequest } from '../server/errors.ts'

/** The replays of one queue and share group, in one partition of their dead-letter topic. */
export class ReplayMarks {
  readonly groupId: string
  readonly #cluster: UserCluster
  readonly #topic: string
  readonly #partition: number

  constructor(
    cluster: UserCluster,
    { topic, partition }: { readonly topic: string; readonly partition: number },
    source: { readonly topic: string; readonly group: string },
  ) {
    this.groupId = replayGroupOf(source)
    this.#cluster = cluster
    this.#topic = topic
    this.#partition = partition
  }

  /** Throws HttpError, as do the other methods. */
  read(): Promise<ReplayProgress> {
    const { groupId } = this
    const cluster = this.#cluster
    const topics = [{ name: this.#topic, partitionIndexes: [this.#partition] }]
    const body = { groupId, topics, requireStable: false }
    return retried(cluster, async () => {
      const response = await cluster.read(cluster.coordinator(groupId), offsetFetch, 7, body)
      const found = response.topics[0]?.partitions[0]
      for (const one of [response, found]) expectSuccess(one, `read the offsets of ${groupId}`)
      return ReplayProgress.of(found)
    })
  }

  /** Throws if the progress could not be stored. Must be called before the job is produced. */
  expectStorable(progress: ReplayProgress): void {
    const { permissions, node } = this.#cluster
    expectPermission(permissions, 'read', 'group', this.groupId)
    const lengthMax = node.member.settings().number('offset.metadata.max.bytes')
    if (progress.toCommit().committedMetadata.length <= lengthMax) return
    throw invalidRequest(
      'Too many jobs have been replayed out of order for offset.metadata.max.bytes; ' +
        'replay the older ones first, or all of them with `odradek queue replay`',
    )
  }

  async add(offset: number): Promise<void> {
    const { groupId } = this
    const cluster = this.#cluster
    await retried(cluster, async () => {
      const progress = (await this.read()).with(offset)
      const partitions = [{ partitionIndex: this.#partition, ...progress.toCommit() }]
      const { topics } = await cluster.change(cluster.coordinator(groupId), offsetCommit, 9, {
        groupId,
        generationIdOrMemberEpoch: -1,
        memberId: '',
        topics: [{ name: this.#topic, partitions }],
      })
      expectSuccess(topics[0]?.partitions[0], `commit an offset of group ${groupId}`)
    })
  }
}
