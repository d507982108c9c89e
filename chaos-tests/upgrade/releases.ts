/** The released commits, oldest first. The data of each must open in every later release. */
export interface Release {
  /** The name of its fixture. */
  readonly name: string
  readonly commit: string
  /** 2 adds transactions, users, ACLs and quotas, and 3 the journal and new kinds of group. */
  readonly format: number
}

export const RELEASES: readonly Release[] = [
  { name: 'ce0105f', commit: 'ce0105f', format: 1 },
  { name: '9d283f4', commit: '9d283f4', format: 2 },
  { name: '0.1.0', commit: 'bcc1b6d', format: 3 },
]

/** Rolling upgrade and rollback are supported from this release only. */
export const PREVIOUS_RELEASE: Release = RELEASES.at(-1)!
