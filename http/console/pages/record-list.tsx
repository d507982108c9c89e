/** The results of a search, and the live tail. */

import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { ScanEnd, ScanProgress, TopicRecord, UnexaminedRecord } from '../../api/records.ts'
import type { RequestOf } from '../../api/routes.ts'
import { parseFilter } from '../../decoder/filter-syntax.ts'
import { type RequestError, requestErrorOf, stream } from '../api/client.ts'
import { useStream } from '../api/hooks.ts'
import { bytes, count, duration, plural } from '../format.ts'
import { route } from '../location.ts'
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
  readonly state: 'running' | 'done' | 'cancelled'
  /** Whether the first matches were dropped to make room. */
  readonly isTrimmed?: boolean
  /** The totals of the requests that this one continues. */
  readonly earlier?: {
    readonly unexamined: number
    readonly example?: UnexaminedRecord | undefined
  }
  readonly progress?: ScanProgress
  readonly end?: ScanEnd
  readonly error?: RequestError
}

const unexaminedIn = ({ earlier, progress, end }: Scan) => ({
  unexamined: (earlier?.unexamined ?? 0) + (progress?.unexaminedRecords ?? 0),
  example: earlier?.example ?? end?.unexamined[0],
})

function Unexamined({ scan, topic }: { scan: Scan; topic: string }) {
  const { unexamined, example } = unexaminedIn(scan)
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

function useScan(request: RequestOf<'search'>) {
  const [scan, setScan] = useState<Scan>({ records: [], state: 'running' })
  const running = useRef<AbortController | undefined>(undefined)
  const update = (changes: Partial<Scan>) => setScan((last) => ({ ...last, ...changes }))
  const run = async (cursor?: string) => {
    const stop = new AbortController()
    running.current = stop
    setScan((last) => {
      const { records, isTrimmed = false } = last
      return { records, isTrimmed, earlier: unexaminedIn(last), state: 'running' }
    })
    let hasEnded = false
    const handlers = {
      records: (found: readonly TopicRecord[]) =>
        setScan((last) => {
          const all = [...last.records, ...found]
          const isTrimmed = last.isTrimmed || all.length > SEARCH_ROWS_MAX
          return { ...last, isTrimmed, records: all.slice(-SEARCH_ROWS_MAX) }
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
  return { scan, run, cancel }
}

/** Runs one search. The parent gives it a new key to run another. */
export function SearchResults({ request }: { request: RequestOf<'search'> }) {
  const { scan, run, cancel } = useScan(request)
  const { records, state, progress, end, error } = scan
  const isRunning = state === 'running'
  const more = end?.cursor ? (
    <button type="button" class="small" onClick={() => run(end.cursor!)}>
      {request.filter === undefined ? 'Load more' : 'Continue the search'}
    </button>
  ) : null
  const fraction = Number(progress?.coveredOffsets) / Number(progress?.totalOffsets) || 0
  return (
    <>
      {error && <SearchFailure error={error} filter={request.filter} />}
      <TakenAsText filter={request.filter} />
      {end && <Failures failures={end.failures} />}
      <Unexamined scan={scan} topic={request.topic} />
      {(!error || records.length > 0) && (
        <Card isFlush>
          <div class="scan">
            <span role="status">{statusOf(scan, request.filter !== undefined)}</span>
            {isRunning && <Meter fraction={fraction} />}
            {isRunning && (
              <button type="button" class="small" onClick={cancel}>
                Cancel
              </button>
            )}
            {end && <Coverage end={end} />}
          </div>
          {records.length > 0 && <RecordTable topic={request.topic} records={records} />}
          {records.length === 0 && isRunning && <Skeleton />}
          {records.length === 0 && end && (
            <NoRecords
              request={request}
              end={end}
              isComplete={unexaminedIn(scan).unexamined === 0}
            />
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
}

function statusOf({ records, state, progress, end, isTrimmed }: Scan, isFiltered: boolean): string {
  const found = isFiltered
    ? plural(records.length, 'match', 'matches')
    : plural(records.length, 'record')
  const parts = [`${isTrimmed ? 'The last ' : ''}${found}.`]
  if (isFiltered && progress !== undefined) {
    const { scannedRecords, scannedBytes, elapsedMs } = progress
    const scanned = `${plural(scannedRecords, 'record')} (${bytes(scannedBytes)})`
    parts.push(`Scanned ${scanned} in ${duration(elapsedMs)}.`)
  }
  if (state === 'running') parts.push(isFiltered ? 'Searching…' : 'Reading…')
  if (state === 'cancelled') parts.push('Cancelled.')
  if (end) parts.push(end.failures.length > 0 ? 'The result is incomplete.' : STOPS[end.reason])
  return parts.join(' ')
}

function Coverage({ end }: { end: ScanEnd }) {
  const [isOpen, setOpen] = useState(false)
  const ranges = end.covered.filter(({ fromOffset, toOffset }) => fromOffset !== toOffset)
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

/** Keeps a mistake in an expression from looking like a search without results. */
function TakenAsText({ filter = '' }: { filter: string | undefined }) {
  try {
    const parsed = parseFilter(filter)
    if (parsed?.kind !== 'text' || parsed.syntaxError === undefined) return null
    return (
      <p class="muted">
        Searching for plain text, because this is not an expression. {parsed.syntaxError}.
      </p>
    )
  } catch {
    // The node reports the same error.
    return null
  }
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
  return request.filter === undefined ? (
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
  /** How many times the stream has connected. */
  readonly starts: number
}

const NOT_TAILED: Tailed = { records: [], received: 0, skipped: 0n, unexamined: 0, starts: 0 }

function tailStatus(now: Tailed, paused: Tailed | undefined, isLive: boolean): string {
  const { received, skipped, unexamined, starts } = now
  return [
    paused && `Paused. ${plural(received - paused.received, 'record')} arrived since.`,
    (!paused || !isLive) && (isLive ? 'Tailing.' : 'Not connected.'),
    `Received ${plural(received, 'record')}.`,
    (paused ?? now).received > TAIL_ROWS_MAX && `The newest ${TAIL_ROWS_MAX} are shown.`,
    skipped > 0n && `Skipped ${count(skipped)} to keep up.`,
    unexamined > 0 && `${plural(unexamined, 'record')} could not be examined.`,
    starts > 1 && 'Records produced while the tail was interrupted are missing.',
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
  const error = useStream('tail', request, {
    ready: () => {
      change({ starts: incoming.current.starts + 1 })
      setUnavailable([])
    },
    unavailable: ({ partitions }) => setUnavailable(partitions),
    skipped: ({ offsets }) => change({ skipped: incoming.current.skipped + BigInt(offsets) }),
    unexamined: ({ records }) => change({ unexamined: incoming.current.unexamined + records }),
    records: (batch) => {
      const { records, received } = incoming.current
      const newest = [...batch.toReversed(), ...records].slice(0, TAIL_ROWS_MAX)
      change({ records: newest, received: received + batch.length })
    },
  })
  useEffect(() => {
    const timer = setInterval(() => setShown(incoming.current), TAIL_RENDER_MS)
    return () => clearInterval(timer)
  }, [])
  const { records } = paused ?? shown
  const isLive = shown.starts > 0 && error === undefined
  return (
    <>
      {error && <SearchFailure error={error} filter={request.filter} />}
      <TakenAsText filter={request.filter} />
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
