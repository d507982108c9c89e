/** Keeps the data of a page fresh. A hidden tab sends no requests and holds no connection. */
import { signal } from '@preact/signals'
import { useEffect, useState } from 'preact/hooks'
import type { RequestOf, ResponseOf, RouteName } from '../../api/routes.ts'
import { call, type Handlers, type RequestError, requestErrorOf, stream } from './client.ts'

const POLL_MS = 2000
const RECONNECT_MS = 1500
/** A request that is slow is repeated less often, so that polling takes a bounded share of time. */
const REST_PER_WORK = 4
/** A stalled node causes no error at first, so data counts as old after this time. */
export const FRESH_MS = 6000

const isVisible = signal(!document.hidden)
document.addEventListener('visibilitychange', () => {
  isVisible.value = !document.hidden
})

const revision = signal(0)

/** Reloads all visible data after a change. */
export function refresh(): void {
  revision.value++
}

export interface Resource<T> {
  /** The last response. It is kept while the next one loads, and if the node stops responding. */
  readonly data?: T | undefined
  readonly error?: RequestError | undefined
  readonly receivedAtMs?: number | undefined
  /** The request, as JSON, to which the data or the error belongs. */
  readonly key?: string | undefined
}

/** The polled resources whose last request has failed or is overdue. */
export const outdated = signal<readonly Resource<unknown>[]>([])

/** Whether the error means that the resource is gone or forbidden, rather than unavailable. */
export function isRejection({ status }: RequestError): boolean {
  return status >= 400 && status < 500 && status !== 429
}

/** Polls a route, or loads it once if `pollMs` is 0. It is idle while `request` is undefined. */
export function useResource<N extends RouteName>(
  name: N,
  request: RequestOf<N> | undefined,
  pollMs = POLL_MS,
): Resource<ResponseOf<N>> {
  const [state, setState] = useState<Resource<ResponseOf<N>>>({})
  const [isOverdue, setOverdue] = useState(false)
  const key = JSON.stringify(request)
  const hasFailed = state.error !== undefined && !isRejection(state.error)
  useEffect(() => {
    if (pollMs === 0 || request === undefined || !(hasFailed || isOverdue)) return undefined
    outdated.value = [...outdated.peek(), state]
    return () => {
      outdated.value = outdated.peek().filter((one) => one !== state)
    }
  }, [state, isOverdue, key])
  useEffect(() => {
    if (request === undefined || !isVisible.value) return undefined
    const stop = new AbortController()
    let timer: ReturnType<typeof setTimeout> | undefined
    const load = async () => {
      const startMs = performance.now()
      let delayMs = pollMs
      timer = setTimeout(() => setOverdue(true), FRESH_MS)
      try {
        const data = await call(name, request, stop.signal)
        if (stop.signal.aborted) return
        setState({ data, receivedAtMs: Date.now(), key })
      } catch (thrown) {
        if (stop.signal.aborted) return
        const error = requestErrorOf(thrown)
        setState((last) => (isRejection(error) ? { error, key } : { ...last, error, key }))
        // Repeating a denied request would fill the audit log.
        if (error.status === 403) delayMs = 0
        else if (!isRejection(error)) delayMs = POLL_MS
      }
      clearTimeout(timer)
      setOverdue(false)
      const restMs = Math.min(REST_PER_WORK * (performance.now() - startMs), 5 * POLL_MS)
      if (delayMs > 0) timer = setTimeout(load, Math.max(delayMs, restMs))
    }
    void load()
    return () => {
      stop.abort()
      clearTimeout(timer)
    }
  }, [name, key, isVisible.value, revision.value])
  return state
}

/**
 * Holds an endless stream open, and reconnects when it breaks. Returns the reason while it is
 * broken. The handlers of the first render are used until `request` changes. `resumption` returns
 * the fields with which a new connection continues the last one.
 */
export function useStream<N extends RouteName>(
  name: N,
  request: RequestOf<N>,
  handlers: Handlers<N>,
  resumption?: () => Partial<RequestOf<N>>,
): RequestError | undefined {
  const [error, setError] = useState<RequestError | undefined>(undefined)
  useEffect(() => {
    if (!isVisible.value) return undefined
    const stop = new AbortController()
    let timer: ReturnType<typeof setTimeout> | undefined
    const clearing = Object.entries<(data: unknown) => void>(handlers as never).map(
      ([event, handle]) => [
        event,
        (data: unknown) => {
          setError(undefined)
          handle(data)
        },
      ],
    )
    const connect = async () => {
      const resumed = { ...(request as object), ...resumption?.() } as RequestOf<N>
      const thrown = await stream(name, resumed, Object.fromEntries(clearing), stop.signal).catch(
        (reason: unknown) => reason,
      )
      if (stop.signal.aborted) return
      const failure = requestErrorOf(thrown)
      setError(failure)
      if (!isRejection(failure)) timer = setTimeout(connect, RECONNECT_MS)
    }
    void connect()
    return () => {
      stop.abort()
      clearTimeout(timer)
    }
  }, [name, JSON.stringify(request), isVisible.value])
  return error
}
