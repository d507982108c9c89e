/** The loading, error and stale states of data from the API. */
import { signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useLayoutEffect } from 'preact/hooks'
import { NO_RESPONSE, type RequestError } from '../api/client.ts'
import { FRESH_MS, outdated, type Resource } from '../api/hooks.ts'
import { duration } from '../format.ts'
import { route } from '../location.ts'
import { href } from '../route.ts'
import { Card, Empty, Notice, Skeleton } from './layout.tsx'
import {
  currentOrder,
  type Order,
  PAGE_SIZE,
  Pager,
  pageStart,
  Table,
  type TableProps,
} from './table.tsx'
import { Message, nowMs, Text } from './text.tsx'

/** The number of resources that show their own error. */
const shownErrors = signal(0)

export function sentence(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.!?]$/.test(text) ? '' : '.'}`
}

/** The messages of Kafka's errors already start with their code. */
const showsCode = ({ code, message }: RequestError) =>
  code !== NO_RESPONSE && !message.includes(code)

export function Failure({ error }: { error: RequestError }) {
  const isDenied = error.status === 403
  return (
    <Notice tone={isDenied ? 'warn' : 'bad'}>
      <Message value={sentence(error.message)} />{' '}
      {showsCode(error) && <code class="muted">{error.code}</code>}
    </Notice>
  )
}

function FailedPage({ error }: { error: RequestError }) {
  const isDenied = error.status === 403
  const titles: Record<number, string> = { 403: 'Access denied', 404: 'Not found' }
  return (
    <Card isFlush>
      <Empty icon={isDenied ? 'access' : 'warn'} title={titles[error.status] ?? 'Failed to load'}>
        <p>
          <Message value={sentence(error.message)} />
        </p>
        {showsCode(error) && <code>{error.code}</code>}
        {isDenied && <a href={href(['access'])}>Find out which ACL decides this</a>}
      </Empty>
    </Card>
  )
}

interface LoadedProps<T> {
  readonly resource: Resource<T>
  readonly children: (data: T) => ComponentChildren
}

/** Renders `children` once there is data, below a warning if the data is stale or incomplete. */
export function Loaded<T extends object>({ resource, children }: LoadedProps<T>) {
  const { data, error } = resource
  useLayoutEffect(() => {
    if (error === undefined) return undefined
    shownErrors.value++
    return () => void shownErrors.value--
  }, [error === undefined])
  if (data === undefined) {
    if (error !== undefined) return <FailedPage error={error} />
    return (
      <Card isFlush>
        <Skeleton />
      </Card>
    )
  }
  const { unreachableNodes = [] } = data as { unreachableNodes?: readonly number[] }
  return (
    <>
      {error && <OutOfDate error={error} />}
      {!error && <Unreachable nodes={unreachableNodes} />}
      {children(data)}
    </>
  )
}

function OutOfDate({ error }: { error: RequestError }) {
  return (
    <Notice tone="bad" title="This page is out of date">
      <Message value={sentence(error.message)} /> Retrying automatically. Every node serves this
      console.
    </Notice>
  )
}

/** Reports a failure of any request of the page, unless `Loaded` already shows an error. */
export function OtherFailure() {
  const error = outdated.value.find((one) => one.error)?.error
  return error !== undefined && shownErrors.value === 0 ? <OutOfDate error={error} /> : null
}

interface LoadedListProps<Row> extends Omit<TableProps<Row>, 'rows'> {
  readonly resource: Resource<{ readonly items: readonly Row[]; readonly total: number }>
}

/** Shows the page of a list that the server has returned. */
export function LoadedList<Row>({ resource, ...table }: LoadedListProps<Row>) {
  return (
    <Loaded resource={resource}>
      {({ items, total }) => (
        <Card isFlush>
          <Table {...table} rows={items} />
          <Pager total={total} />
        </Card>
      )}
    </Loaded>
  )
}

function Unreachable({ nodes }: { nodes: readonly number[] }) {
  if (nodes.length === 0) return null
  const isOne = nodes.length === 1
  return (
    <Notice tone="warn" title={`${isOne ? 'Node' : 'Nodes'} ${nodes.join(', ')} did not respond`}>
      {isOne ? 'Its' : 'Their'} data is missing from this page.
    </Notice>
  )
}

/** Whether the data is recent enough to act on. */
export function isLive({ error, receivedAtMs = 0 }: Resource<unknown>): boolean {
  return error === undefined && nowMs.value - receivedAtMs < FRESH_MS
}

/** Shows the age of the oldest data on a page, whose main resource is `of`. */
export function Freshness({ of }: { of: Resource<unknown> }) {
  if (of.receivedAtMs === undefined) return null
  const timesMs = [of, ...outdated.value].flatMap(({ receivedAtMs }) => receivedAtMs ?? [])
  const ageMs = Math.max(1000, nowMs.value - Math.min(...timesMs))
  const isCurrent = isLive(of) && outdated.value.length === 0
  return (
    <span class={`freshness ${isCurrent ? 'good' : 'warn'}`}>
      {isCurrent ? 'Live · ' : 'Updated '}
      {duration(ageMs)} ago
    </span>
  )
}

/** Returns the request fields for the filter and the page that the URL names. */
export function paging() {
  return { search: route.value.query['q'] || undefined, skip: pageStart(), limit: PAGE_SIZE }
}

/** The server validates `sort`, which the user can edit in the URL. */
export function ordering<S extends string>(fallback: Order & { sort: S }) {
  return currentOrder(fallback) as Order & { sort: S }
}

interface EmptyListProps {
  readonly what: string
  /** Given if each node holds only a part of the list. */
  readonly gathered?: Resource<{ readonly unreachableNodes: readonly number[] }>
  readonly children: ComponentChildren
}

/** The empty state of a list. `children` apply only if the list is complete and unfiltered. */
export function EmptyList({ what, gathered, children }: EmptyListProps) {
  if (gathered?.data?.unreachableNodes.length) {
    return <Empty icon="warn" title={`No ${what} on the nodes that responded`} />
  }
  const filter = route.value.query['q']
  if (!filter) return <>{children}</>
  return (
    <Empty icon="search" title={`No matching ${what}`}>
      <p>
        No name contains “<Text value={filter} />
        ”.
      </p>
    </Empty>
  )
}
