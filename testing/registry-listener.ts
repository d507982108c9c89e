/** How a test cluster opens the schema registry's port, whose server is in `http/`. */
import type { Logger } from '../base/logger.ts'
import type { Settings } from '../kafka/config/settings.ts'
import type { Node } from '../node/node.ts'

export type RegistryListener = (deps: {
  readonly settings: Settings
  readonly logger: Logger
  /** 0 selects a free port. */
  readonly port: number
  /** Runs work inside the simulation. Awaiting `resume` returns there after real I/O. */
  run<T>(work: (node: Node, resume: () => Promise<void>) => Promise<T>): Promise<T>
}) => Promise<{ readonly port: number; close(): Promise<void> }>
