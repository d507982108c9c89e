/**
 * Fills in what the records and offsets of release 0.1.0 lack. The records of a repartition topic
 * cannot be rewritten, so they are converted as they are read. This module imports nothing, because
 * the lowest layers use it.
 */

/**
 * Returns the time of a record that release 0.1.0 has repartitioned, or undefined if its stamp is
 * valid. That release wrote only a header with the time in decimal, or none if that was the
 * timestamp, and could pass on the stamp of an earlier topic in front of it. Releases up to 0.8.0
 * repeated the time of their own stamp in that header.
 */
export function unstampedMsOf(
  stampMs: number | undefined,
  decimalMs: number | undefined,
  timestampMs: number,
): number | undefined {
  if (stampMs === undefined) return decimalMs ?? timestampMs
  return decimalMs === stampMs ? undefined : decimalMs
}

type ShortReport = readonly [
  writer: string,
  eventMs: number,
  quietMs: number | null,
  doneMs?: number,
  isCaughtUp?: boolean,
]

/** Completes an encoded report. Release 0.1.0 wrote only the first three or five fields. */
export function wholeReport(fields: readonly unknown[], atMs: number): readonly unknown[] {
  if (fields.length > 5) return fields
  const [writer, eventMs, quietMs, doneMs = Number(eventMs), isCaughtUp = true] =
    fields as ShortReport
  const next = isCaughtUp ? null : [doneMs, '']
  return [writer, eventMs, quietMs, doneMs, isCaughtUp, Number(eventMs), '', atMs, next]
}

/** Release 0.1.0 noted no tie with the last processed record, and ordered by offset instead. */
export function processedWithoutTie(toOffset: number, last: { ms: number; offset: number }) {
  return { toOffset, last: { ...last, tie: '' }, hasNoTie: true } as const
}
