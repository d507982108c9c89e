/** The released commits, oldest first. The data of each must open in every later release. */
export interface Release {
  /** The name of its fixture. */
  readonly name: string
  readonly commit: string
  /**
   * 2 adds transactions, users, ACLs and quotas, 3 the journal and new kinds of group, 4 the tier,
   * backups, schemas and the timers of queues, 5 mirrors and the claim of an object store, 6 the
   * turns of a queue's keys and the times of first appends, and 7 the outcomes and cancellations of
   * jobs and the defaults that a broker declares.
   */
  readonly format: number
}

/** The format that the current code writes. */
export const CURRENT_FORMAT = 7

export const RELEASES: readonly Release[] = [
  { name: 'ce0105f', commit: 'ce0105f', format: 1 },
  { name: '9d283f4', commit: '9d283f4', format: 2 },
  { name: '0.1.0', commit: 'bcc1b6d', format: 3 },
  { name: '0.2.0', commit: 'eecc54d1', format: 4 },
  { name: '0.3.0', commit: '78910fac', format: 5 },
  { name: '0.4.0', commit: 'c546c799', format: 5 },
  { name: '0.5.0', commit: '060b7f3c', format: 5 },
  { name: '0.6.0', commit: '998e6040', format: 5 },
  { name: '0.7.0', commit: '4b6e8dbc', format: 5 },
  { name: '0.8.0', commit: '5263832b', format: 6 },
]

export const PREVIOUS_RELEASE: Release = RELEASES.at(-1)!

/** The releases whose nodes can run beside the current code, from its `OLDEST_PEER` on. */
export const PEER_RELEASES: readonly Release[] = RELEASES.slice(
  RELEASES.findIndex(({ name }) => name === '0.8.0'),
)
