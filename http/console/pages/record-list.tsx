/** The results of a search, and the live tail. */

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { ScanEnd, ScanProgress, TopicRecord, UnexaminedRecord } from '../../api/records.ts'
import type { RequestOf } from '../../api/routes.ts'
import { parseFilter } from '../../decoder/filter-syntax.ts'
import { type Handlers, type RequestError, requestErrorOf, stream } from '../api/client.ts'
import { isRejection, useStream } from '../api/hooks.ts'
import { bytes, count, duration, plural } from '../format.ts'
import { hrefWith, route } from '../location.ts'
import { href } from '../route.ts'
import { Icon } from '../ui/icon.tsx'
import { Card, Empty, Meter, Notice, Skeleton } from '../ui/layout.tsx'
import { MatchLine, PayloadLine } from '../ui/payload.tsx'
import { Failure } from '../ui/resource.tsx'
import { recordHref, Text, Time } from '../ui/text.tsx'

/** These bound the memory of a tab, however long it tails or however often it loads more. */
const TAIL_ROWS_MAX = 100
const SEARCH_ROWS_MAX = 1000
const TAIL_RENDER_MS = 250

function RecordTable({ topic, records }: { topic: string; records: readonly TopicRecord[] }) {
  return (
    <table class="records" aria-label="Records">
      <thead>
        <tr>
          <th>Partition · offset</th>
          <th class="minor">Time</th>
          <th>Key</th>
          <th>Value</th>
        </tr>
      </thead>
      <tbody>
        {records.map((record) => (
          <RecordRow key={`${record.partition} ${record.offset}`} topic={topic} record={record} />
        ))}
      </tbody>
    </table>
  )
}

function RecordRow({ topic, record }: { topic: string; record: TopicRecord }) {
  const { partition, offset } = record
  const target = href(['topics', topic, 'records', partition, offset], route.value.query)
  // Preact skips an element that it has already rendered.
  return useMemo(
    () => (
      <tr data-row>
        <td>
          <a class="name row-link" href={target}>
            <span class="muted">{partition} ·</span> {offset}
          </a>
        </td>
        <td class="minor muted">
          <Time ms={Number(record.timestampMs)} isPrecise />
        </td>
        <td>
          <PayloadLine payload={record.key} />
        </td>
        <td>
          <PayloadLine payload={record.value} />
          {record.excerpt && <MatchLine excerpt={record.excerpt} />}
        </td>
      </tr>
    ),
    [record, target],
  )
}

interface Scan {
  readonly records: readonly TopicRecord[]
  /** The number of matches, including those that were dropped to make room. */
  readonly found: number
  readonly state: 'running' | 'done' | 'cancelled'
  /** The totals of the requests that this one continues. */
  readonly earlier?: Totals
  readonly progress?: ScanProgress
  readonly end?: ScanEnd
  readonly error?: RequestError
}

interface Totals {
  readonly scannedRecords: number
  readonly scannedBytes: number
  readonly elapsedMs: number
  readonly unexamined: number
  readonly example: UnexaminedRecord | undefined
  readonly covered: ScanEnd['covered']
}

/** Adds up all requests of a search. */
function totalsOf({ earlier, progress, end }: Scan): Totals {
  const sum = (field: 'scannedRecords' | 'scannedBytes' | 'elapsedMs') =>
    (earlier?.[field] ?? 0) + (progress?.[field] ?? 0)
  // The ranges of one partition are adjacent.
  const all = [...(earlier?.covered ?? []), ...(end?.covered ?? [])]
  const covered = [...Map.groupBy(all, ({ partition }) => partition)].map(
    ([partition, ranges]) => ({
      partition,
      fromOffset: String(Math.min(...ranges.map((one) => Number(one.fromOffset)))),
      toOffset: String(Math.max(...ranges.map((one) => Number(one.toOffset)))),
    }),
  )
  return {
    scannedRecords: sum('scannedRecords'),
    scannedBytes: sum('scannedBytes'),
    elapsedMs: sum('elapsedMs'),
    unexamined: (earlier?.unexamined ?? 0) + (progress?.unexaminedRecords ?? 0),
    example: earlier?.example ?? end?.unexamined[0],
    covered,
  }
}

const isFiltered = ({ filter, text }: RequestOf<'tail'>) => (filter ?? text) !== undefined

function Unexamined({ scan, topic }: { scan: Scan; topic: string }) {
  const { unexamined, example } = totalsOf(scan)
  if (unexamined === 0) return null
  return (
    <Notice tone="warn" title={`${plural(unexamined, 'record')} could not be examined`}>
      Such records may match too.{' '}
      {example && (
        <>
          One is{' '}
          <a href={recordHref(topic, example.partition, example.offset)}>
            offset {example.offset} of partition {example.partition}
          </a>
          : <Text value={example.reason} />
        </>
      )}
    </Notice>
  )
}

function Failures({ failures }: Pick<ScanEnd, 'failures'>) {
  if (failures.length === 0) return null
  const partitions = failures.map(({ partition }) => partition).join(', ')
  const subject =
    failures.length === 1 ? `Partition ${partitions} was` : `Partitions ${partitions} were`
  return (
    <Notice tone="warn" title={`${subject} not read in full`}>
      <Text value={failures[0]!.error} />
    </Notice>
  )
}

const NOT_SCANNED: Scan = { records: [], found: 0, state: 'running' }

function useScan(request: RequestOf<'search'>) {
  const [scan, setScan] = useState(NOT_SCANNED)
  const running = useRef<AbortController | undefined>(undefined)
  /** The result before the last request. An interrupted request starts again from there. */
  const checkpoint = useRef(scan)
  const update = (changes: Partial<Scan>) => setScan((last) => ({ ...last, ...changes }))
  const run = async () => {
    const stop = new AbortController()
    running.current = stop
    if (scan.end !== undefined) checkpoint.current = scan
    const before = checkpoint.current
    const cursor = before.end?.cursor ?? undefined
    const { records, found } = before
    setScan({ records, found, earlier: totalsOf(before), state: 'running' })
    let hasEnded = false
    const handlers = {
      records: (found: readonly TopicRecord[]) =>
        setScan((last) => {
          const records = [...last.records, ...found].slice(-SEARCH_ROWS_MAX)
          return { ...last, records, found: last.found + found.length }
        }),
      progress: (progress: ScanProgress) => update({ progress }),
      end: (end: ScanEnd) => {
        hasEnded = true
        update({ end, progress: end, state: 'done' })
      },
    }
    const thrown = await stream('search', { ...request, cursor }, handlers, stop.signal).catch(
      (error: unknown) => error,
    )
    // A stream that closes without its last event must not pass for a complete search.
    if (!hasEnded && !stop.signal.aborted) update({ state: 'done', error: requestErrorOf(thrown) })
  }
  useEffect(() => {
    void run()
    return () => running.current?.abort()
  }, [])
  const cancel = () => {
    running.current?.abort()
    update({ state: 'cancelled' })
  }
  return { scan, run, cancel, isContinued: checkpoint.current.end !== undefined }
}

/** Runs one search. The parent gives it a new key to run another. */
export function SearchResults({ request }: { request: RequestOf<'search'> }) {
  const { scan, run, cancel, isContinued } = useScan(request)
  const { records, state, progress, end, error } = scan
  const isRunning = state === 'running'
  const isInterrupted = state === 'cancelled' || (error !== undefined && !isRejection(error))
  const continuation = isFiltered(request) ? 'Continue the search' : 'Load more'
  const more = (isInterrupted || end?.cursor) && (
    <button type="button" class="small" onClick={run}>
      {isInterrupted && !isContinued ? 'Try again' : continuation}
    </button>
  )
  const fraction = Number(progress?.coveredOffsets) / Number(progress?.totalOffsets) || 0
  return (
    <>
      {error && <SearchFailure error={error} filter={request.filter} />}
      <TakenAsText text={request.text} />
      {end && <Failures failures={end.failures} />}
      <Unexamined scan={scan} topic={request.topic} />
      {(!error || isInterrupted || records.length > 0) && (
        <Card isFlush>
          <div class="scan">
            <span role="status">{statusOf(scan, isFiltered(request))}</span>
            {isRunning && <Meter fraction={fraction} />}
            {isRunning && (
              <button type="button" class="small" onClick={cancel}>
                Cancel
              </button>
            )}
            {end && <Coverage covered={totalsOf(scan).covered} />}
          </div>
          {records.length > 0 && <RecordTable topic={request.topic} records={records} />}
          {records.length === 0 && isRunning && <Skeleton />}
          {records.length === 0 && end && (
            <NoRecords request={request} end={end} isComplete={totalsOf(scan).unexamined === 0} />
          )}
          {more && <div class="pager">{more}</div>}
        </Card>
      )}
    </>
  )
}

const STOPS = {
  end: 'Reached the end.',
  limit: 'More records remain.',
  bytes: 'Stopped at the size limit of one search.',
  time: 'Stopped at the time limit of one search.',
  failures: 'The result is incomplete.',
}

function statusOf(scan: Scan, isFiltered: boolean): string {
  const { records, found, state, progress, earlier, end } = scan
  const parts = [`${isFiltered ? plural(found, 'match', 'matches') : plural(found, 'record')}.`]
  if (found > records.length) parts.push(`The last ${count(records.length)} are shown.`)
  if (isFiltered && (progress !== undefined || earlier?.scannedRecords)) {
    const { scannedRecords, scannedBytes, elapsedMs } = totalsOf(scan)
    const scanned = `${plural(scannedRecords, 'record')} (${bytes(scannedBytes)})`
    parts.push(`Scanned ${scanned} in ${duration(elapsedMs)}.`)
  }
  if (state === 'running') parts.push(isFiltered ? 'Searching…' : 'Reading…')
  if (state === 'cancelled') parts.push('Cancelled.')
  if (scan.error) parts.push(STOPS.failures)
  if (end) parts.push(STOPS[end.failures.length > 0 ? 'failures' : end.reason])
  return parts.join(' ')
}

function Coverage({ covered }: Pick<ScanEnd, 'covered'>) {
  const [isOpen, setOpen] = useState(false)
  const ranges = covered.filter(({ fromOffset, toOffset }) => fromOffset !== toOffset)
  if (ranges.length === 0) return null
  const rangeOf = ({ partition, fromOffset, toOffset }: ScanEnd['covered'][number]) =>
    `partition ${partition}: ${fromOffset}–${BigInt(toOffset) - 1n}`
  return (
    <>
      <button type="button" class="small" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
        Offsets covered
      </button>
      {isOpen && <p class="mono">{ranges.map(rangeOf).join(', ')}</p>}
    </>
  )
}

/** Keeps an expression in the wrong mode from looking like a search without results. */
function TakenAsText({ text = '' }: { text: string | undefined }) {
  try {
    if (parseFilter(text) === undefined) return null
  } catch {
    return null
  }
  return (
    <Notice tone="info">
      This is a search for plain text.{' '}
      <a href={hrefWith({ text: undefined, filter: text })}>Run it as an expression</a>
    </Notice>
  )
}

function SearchFailure({ error, filter }: { error: RequestError; filter: string | undefined }) {
  if (error.column === undefined || filter === undefined) return <Failure error={error} />
  const at = error.column - 1
  return (
    <Notice tone="bad" title={`Syntax error at column ${error.column}`}>
      <Text value={error.message} />
      <p class="mono">
        <Text value={filter.slice(0, at)} />
        <mark>
          <Text value={filter[at] ?? '\u00a0'} />
        </mark>
        <Text value={filter.slice(at + 1)} />
      </p>
      <a href={hrefWith({ filter: undefined, text: filter })}>Search for it as plain text</a>
    </Notice>
  )
}

function NoRecords(props: { request: RequestOf<'search'>; end: ScanEnd; isComplete: boolean }) {
  const { request, end, isComplete } = props
  if (end.cursor !== null) {
    return (
      <Empty icon="search" title="Nothing found so far">
        <p>A part of the topic has not been read yet.</p>
      </Empty>
    )
  }
  return !isFiltered(request) ? (
    <Empty icon="topics" title="No records here">
      <p>Produce one, or start the live tail to see records as they arrive.</p>
    </Empty>
  ) : (
    <Empty
      icon="search"
      title={isComplete ? 'No matching records' : 'No match among the examined records'}
    >
      <p>Check the start position and the partition. A field that is missing never matches.</p>
    </Empty>
  )
}

interface Tailed {
  readonly records: readonly TopicRecord[]
  readonly received: number
  readonly skipped: bigint
  readonly unexamined: number
  readonly hasStarted: boolean
}

const NOT_TAILED: Tailed = {
  records: [],
  received: 0,
  skipped: 0n,
  unexamined: 0,
  hasStarted: false,
}

function tailStatus(now: Tailed, paused: Tailed | undefined, isLive: boolean): string {
  const { received, skipped, unexamined } = now
  return [
    paused && `Paused. ${plural(received - paused.received, 'record')} arrived since.`,
    (!paused || !isLive) && (isLive ? 'Tailing.' : 'Not connected.'),
    `Received ${plural(received, 'record')}.`,
    (paused ?? now).received > TAIL_ROWS_MAX && `The newest ${TAIL_ROWS_MAX} are shown.`,
    skipped > 0n && `Skipped ${count(skipped)} to keep up.`,
    unexamined > 0 && `${plural(unexamined, 'record')} could not be examined.`,
  ]
    .filter(Boolean)
    .join(' ')
}

export function Tail({ request }: { request: RequestOf<'tail'> }) {
  const incoming = useRef(NOT_TAILED)
  const [shown, setShown] = useState(incoming.current)
  const [unavailable, setUnavailable] = useState<readonly number[]>([])
  /** The state when the user paused. The tail keeps counting meanwhile. */
  const [paused, setPaused] = useState<typeof shown | undefined>(undefined)
  const change = (changes: Partial<typeof shown>) => {
    incoming.current = { ...incoming.current, ...changes }
  }
  const cursor = useRef<string | undefined>(undefined)
  /** The last offset of each partition. A tail repeats the records after its last cursor. */
  const lastOffsets = useRef(new Map<number, number>())
  const isNew = ({ partition, offset }: TopicRecord) => {
    if (Number(offset) <= (lastOffsets.current.get(partition) ?? -1)) return false
    lastOffsets.current.set(partition, Number(offset))
    return true
  }
  const handlers: Handlers<'tail'> = {
    position: (position) => {
      cursor.current = position.cursor
    },
    ready: () => {
      change({ hasStarted: true })
      setUnavailable([])
    },
    unavailable: ({ partitions }) => setUnavailable(partitions),
    skipped: ({ offsets }) => change({ skipped: incoming.current.skipped + BigInt(offsets) }),
    unexamined: ({ records }) => change({ unexamined: incoming.current.unexamined + records }),
    records: (sent) => {
      const batch = sent.filter(isNew)
      const { records, received } = incoming.current
      const newest = [...batch.toReversed(), ...records].slice(0, TAIL_ROWS_MAX)
      change({ records: newest, received: received + batch.length })
    },
  }
  const error = useStream('tailByPost', request, handlers, () => ({ cursor: cursor.current }))
  useEffect(() => {
    const timer = setInterval(() => setShown(incoming.current), TAIL_RENDER_MS)
    return () => clearInterval(timer)
  }, [])
  const { records } = paused ?? shown
  const isLive = shown.hasStarted && error === undefined
  return (
    <>
      {error && <SearchFailure error={error} filter={request.filter} />}
      <TakenAsText text={request.text} />
      {isLive && unavailable.length > 0 && (
        <Notice
          tone="warn"
          title={`${plural(unavailable.length, 'partition')} cannot be tailed now`}
        >
          The tail waits for the leader of partition {unavailable.slice(0, 10).join(', ')}
          {unavailable.length > 10 && ' and others'}.
        </Notice>
      )}
      <Card isFlush>
        <div class="scan">
          <span class={`freshness ${isLive && !paused ? 'good' : 'warn'}`}>
            {tailStatus(shown, paused, isLive)}
          </span>
          <button type="button" class="small" onClick={() => setPaused(paused ? undefined : shown)}>
            <Icon name={paused ? 'play' : 'pause'} />
            {paused ? 'Resume' : 'Pause'}
          </button>
        </div>
        {records.length > 0 ? (
          <RecordTable topic={request.topic} records={records} />
        ) : (
          <Empty icon="play" title="Waiting for records">
            <p>New records appear here as they are produced.</p>
          </Empty>
        )}
      </Card>
    </>
  )
}
