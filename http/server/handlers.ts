/** The types of the functions that implement the routes. */
import type { EventsOf, RequestOf, ResponseOf, RouteName, Routes } from '../api/routes.ts'
import type { UserCluster } from '../cluster/user-cluster.ts'

export interface ApiContext {
  /** The cluster, with the permissions of the caller. */
  readonly cluster: UserCluster
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal
  /** Whether `http.records` lets this request see the contents of records. */
  readonly showsRecords: boolean
}

/** Both functions resolve when the client can take more, and reject once it must get no more. */
export type SendEvent<E> = <K extends keyof E & string>(event: K, data: E[K]) => Promise<void>
export type SendText = (text: string) => Promise<void>

/** A handler throws HttpError for every expected failure. */
export type Handler<N extends RouteName> = Routes[N] extends { events: object }
  ? (request: RequestOf<N>, context: ApiContext, send: SendEvent<EventsOf<N>>) => Promise<void>
  : Routes[N] extends { download: string }
    ? (request: RequestOf<N>, context: ApiContext, send: SendText) => Promise<void>
    : (request: RequestOf<N>, context: ApiContext) => ResponseOf<N> | Promise<ResponseOf<N>>

/** A route without a handler is not served. */
export type Handlers = { readonly [N in RouteName]?: Handler<N> }
