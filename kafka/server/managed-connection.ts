import type { CloseReason } from './probe.ts'

/** The operations that the server performs on each connection. */
export interface ManagedConnection {
  /** Stops reading from the connection for `waitMs`. */
  throttle(waitMs: number): void
  sweep(nowMs: number): void
  drain(): void
  close(reason: CloseReason): void
}
