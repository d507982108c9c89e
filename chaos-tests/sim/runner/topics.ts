/** The topics that a plan creates before its clients start. */

export interface Topic {
  readonly name: string
  readonly partitions: number
  readonly configs: Readonly<Record<string, string>>
  /** Whether the operator may run an unclean leader election on this topic. */
  readonly mayLose?: boolean
}

/** Returns whether a topic is compacted. */
export const isCompacted = ({ configs }: Topic): boolean => configs['cleanup.policy'] === 'compact'
