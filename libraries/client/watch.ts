/**
 * Detects failover while a request is pending. A frozen or partitioned node keeps its connections
 * open but never responds, and only other nodes know that it has been replaced. A slow request
 * therefore polls them to check whether the leader or coordinator has moved.
 */
import type { Clock, Timer } from '../../base/clock.ts'
import { ClientError } from './errors.ts'

export interface WatchOptions {
  /** Delay from the request to the first check. */
  readonly firstLookMs: number
  /** Number of consecutive checks that must agree, since another node may have stale metadata. */
  readonly looks: number
  /** Asks other nodes whether the target has moved. A rejection is treated as false. */
  readonly isElsewhere: () => Promise<boolean>
}

const POLL_AGAIN_MS = 100

/** Waits for `answer`. Calls `giveUp` with ClientError 'moved' if the target has moved. */
export async function watched<T>(
  clock: Clock,
  response: Promise<T>,
  options: WatchOptions,
  giveUp: (why: ClientError) => void,
): Promise<T> {
  let isOver = false
  let timer: Timer | undefined
  let confirmations = 0
  const check = async (): Promise<void> => {
    const isElsewhere = await options.isElsewhere().catch(() => false)
    confirmations = isElsewhere ? confirmations + 1 : 0
    if (isOver) return
    if (confirmations >= options.looks)
      giveUp(new ClientError('moved', 'the leader or coordinator moved to another node'))
    else timer = clock.after(POLL_AGAIN_MS, () => void check())
  }
  timer = clock.after(options.firstLookMs, () => void check())
  try {
    return await response
  } finally {
    isOver = true
    timer.cancel()
  }
}
