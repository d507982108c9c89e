/** Tables, and the controls that keep their filter, order and page in the URL. */
import type { ComponentChildren } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { count } from '../format.ts'
import { route, setQuery } from '../location.ts'
import { Icon } from './icon.tsx'

export const PAGE_SIZE = 50
const TYPING_DELAY_MS = 150

export interface Column<Row> {
  readonly label: string
  readonly cell: (row: Row) => ComponentChildren
  /**
   * `number` aligns right, `wide` takes the spare width, `minor` is hidden on a narrow screen, and
   * `action` stays in view while the table scrolls.
   */
  readonly class?: string
  /** The value of the `sort` parameter, if the table can be sorted by this column. */
  readonly sort?: string
}

export interface TableProps<Row> {
  readonly label: string
  readonly columns: readonly Column<Row>[]
  readonly rows: readonly Row[]
  readonly keyOf: (row: Row) => string | number
  /** The order that applies if the URL names none. */
  readonly order?: Order
  readonly empty?: ComponentChildren
}

export interface Order {
  readonly sort: string
  readonly order: 'asc' | 'desc'
}

export function currentOrder(fallback: Order): Order {
  const { sort, order } = route.value.query
  return sort === undefined ? fallback : { sort, order: order === 'desc' ? 'desc' : 'asc' }
}

export function Table<Row>({ label, columns, rows, keyOf, order, empty }: TableProps<Row>) {
  if (rows.length === 0 && empty !== undefined) return <>{empty}</>
  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll it
    <section class="table" aria-label={`${label} table`} tabIndex={0}>
      <table aria-label={label}>
        <thead>
          <tr>
            {columns.map((column) => (
              <Heading key={column.label} column={column} order={order && currentOrder(order)} />
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={keyOf(row)} data-row>
              {columns.map((column) => (
                <td key={column.label} class={column.class}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  )
}

function Heading<Row>({ column, order }: { column: Column<Row>; order: Order | undefined }) {
  const { sort, label } = column
  if (sort === undefined || order === undefined) return <th class={column.class}>{label}</th>
  const isSorted = order.sort === sort
  const isDescending = isSorted ? order.order === 'asc' : column.class?.includes('number')
  const change = () => setQuery({ sort, order: isDescending ? 'desc' : 'asc', page: undefined })
  const direction = order.order === 'asc' ? 'ascending' : 'descending'
  return (
    <th class={column.class} aria-sort={isSorted ? direction : undefined}>
      <button type="button" onClick={change}>
        {label}
      </button>
    </th>
  )
}

/** Returns the index of the first row of the page that the URL names. */
export function pageStart(name = 'page'): number {
  const page = Math.floor(Number(route.value.query[name]))
  return page > 1 ? (page - 1) * PAGE_SIZE : 0
}

export function Pager({ total, name = 'page' }: { total: number; name?: string }) {
  const start = pageStart(name)
  const page = start / PAGE_SIZE + 1
  const pages = Math.max(1, Math.ceil(total / PAGE_SIZE))
  const go = (to: number) => setQuery({ [name]: to > 1 ? to : undefined })
  useEffect(() => {
    if (page > pages) go(pages)
  }, [page, pages])
  if (pages === 1) return null
  return (
    <div class="pager">
      <span>
        {count(start + 1)}–{count(Math.min(total, start + PAGE_SIZE))} of {count(total)}
      </span>
      <button type="button" disabled={page <= 1} onClick={() => go(page - 1)}>
        Previous
      </button>
      <button type="button" disabled={page >= pages} onClick={() => go(page + 1)}>
        Next
      </button>
    </div>
  )
}

/** A table whose rows are all loaded, of which one page is rendered. */
export function PagedTable<Row>(props: TableProps<Row> & { name?: string }) {
  const { name = 'page', rows } = props
  const start = pageStart(name)
  return (
    <>
      <Table {...props} rows={rows.slice(start, start + PAGE_SIZE)} />
      <Pager total={rows.length} name={name} />
    </>
  )
}

/** A text field that is bound to the `q` parameter. */
export function FilterBox({ label }: { label: string }) {
  const applied = route.value.query['q'] ?? ''
  const [text, setText] = useState(applied)
  const timer = useRef<ReturnType<typeof setTimeout> | undefined>(undefined)
  useEffect(() => {
    if (timer.current === undefined) setText(applied)
  }, [applied])
  useEffect(() => () => clearTimeout(timer.current), [])
  const type = (q: string) => {
    setText(q)
    clearTimeout(timer.current)
    timer.current = setTimeout(() => {
      timer.current = undefined
      setQuery({ q, page: undefined })
    }, TYPING_DELAY_MS)
  }
  return (
    <label class="search-box">
      <Icon name="search" />
      <input
        type="search"
        aria-label={label}
        placeholder={label}
        value={text}
        data-search
        onInput={(event) => type(event.currentTarget.value)}
      />
      <kbd>/</kbd>
    </label>
  )
}

/** A checkbox that is bound to a parameter. */
export function QueryToggle({ name, label }: { name: string; label: string }) {
  const isOn = route.value.query[name] === 'true'
  const toggle = () => setQuery({ [name]: isOn ? undefined : true, page: undefined })
  return (
    <label class="check">
      <input type="checkbox" checked={isOn} onChange={toggle} />
      {label}
    </label>
  )
}
