/** A restored partition has exactly the records that the original had when the backup was taken. */
import { entriesOf, type History, type Violation } from './history.ts'

export interface RestoredPartition {
  readonly topic: string
  readonly partition: number
  readonly isCompacted: boolean
  readonly records: readonly { offset: number; key: string; value: string | null }[]
}

export interface TakenBackup {
  readonly id: string
  /** The backup has what was acknowledged before this time. */
  readonly startMs: number
  /** No deletion that began after this time applies to the backup. */
  readonly cutMs: number
}

export function wrongRestore(
  history: History,
  { id, startMs, cutMs }: TakenBackup,
  { topic, partition, isCompacted, records }: RestoredPartition,
): Violation[] {
  const isHere = (one: { topic: string; partition: number }) =>
    one.topic === topic && one.partition === partition
  const sends = entriesOf(history, 'send').filter((one) => isHere(one) && one.acks === -1)
  const puts = entriesOf(history, 'put').filter(isHere)
  const writes = [
    ...sends.map((send) => ({ ...send, rows: send.values.map((value) => ['', value] as const) })),
    ...puts,
  ].flatMap(({ rows, offset, outcome, endMs = Infinity }) =>
    outcome !== 'ok' || offset === undefined
      ? []
      : rows.map(([key, value], at) => ({ offset: offset + at, key, value, endMs })),
  )
  const trims = entriesOf(history, 'trim').filter((one) => isHere(one) && one.startMs <= cutMs)
  const startOffset = Math.max(0, ...trims.map(({ offset }) => offset))
  const restored = new Map(records.map(({ offset, value }) => [offset, value]))
  const lastOffsets = new Map(records.map(({ offset, key }) => [key, offset]))
  const erasures = puts.filter((put) => put.startMs <= cutMs)
  const isCompactedAway = ({ key, offset }: (typeof writes)[number]) =>
    (lastOffsets.get(key) ?? -1) > offset ||
    (!lastOffsets.has(key) &&
      erasures.some(({ rows }) => rows.some((row) => row[0] === key && row[1] === null)))
  const endOffset = (records.at(-1)?.offset ?? -1) + 1
  for (const write of writes) {
    const { offset, value } = write
    const isNeeded = offset >= startOffset && (write.endMs < startMs || offset < endOffset)
    const found = restored.get(offset)
    const isExcused = !isNeeded || (isCompacted && isCompactedAway(write))
    if (found === value || (found === undefined && isExcused)) continue
    const what = found === undefined ? 'nothing' : found
    const message = `backup ${id} has ${what}, not ${value}, at ${topic}-${partition}@${offset}`
    return [{ checker: 'wrong-restore', message }]
  }
  return []
}
