/** Finds the partitions and the groups that an open transaction has held back for a while. */
import { useRef } from 'preact/hooks'
import { useResource } from '../api/hooks.ts'

/** A shorter wait is normal wherever producers use transactions. */
const HELD_BACK_MS = 3000
const TRANSACTIONS_POLL_MS = 5000

interface Ends {
  readonly topic?: string
  readonly partition: number
  readonly endOffset: string | null
  readonly lastStableOffset: string | null
}

export function useHeldBack<P extends Ends>(partitions: readonly P[]): P[] {
  const sinceMs = useRef(new Map<string, number>())
  const nowMs = Date.now()
  const keyOf = (one: P) => `${one.topic} ${one.partition} ${one.lastStableOffset}`
  const open = partitions.filter((one) => one.lastStableOffset !== one.endOffset)
  sinceMs.current = new Map(open.map(keyOf).map((key) => [key, sinceMs.current.get(key) ?? nowMs]))
  return open.filter((one) => nowMs - sinceMs.current.get(keyOf(one))! > HELD_BACK_MS)
}

export function useBlockedGroups(): readonly string[] {
  return useResource('transactions', { limit: 1 }, TRANSACTIONS_POLL_MS).data?.blockedGroups ?? []
}
