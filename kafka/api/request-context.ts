/** The client and connection details that are passed to a request handler. */

/** The connection on which a request arrived. */
export interface RequestConnection {
  /** Monotonic time. */
  readonly openedMs: number
  /** Monotonic time of the first request other than ApiVersions, or infinity before that. */
  readonly firstUsedMs: number
  readonly isOpen?: boolean
  /** Stops reading, and closes the connection once the pending responses are sent. */
  closeAfterLateRequest(): void
  /**
   * Reports a request that another node could have served better, because this one has no
   * controller. The client is disconnected if `isLast` is true or if it keeps sending them, which
   * makes it try another node.
   */
  noteOutdated?(isLast: boolean): void
  /** Disconnects the client for the same reason, without sending the pending responses. */
  abandon?(): void
  /**
   * Calls `listener` with false when the connection starts to drain, and with true when it has
   * closed. Returns a function that removes the listener.
   */
  watch?(listener: (isClosed: boolean) => void): () => void
}

/** Describes the client and its request. There is one object per request. */
export interface RequestContext {
  readonly clientId: string | null
  /** The client's address without the port, as Kafka reports it. */
  readonly clientHost: string
  /** The client's address with the port. */
  readonly remote?: string | undefined
  /** The software that the client named in ApiVersions (KIP-511). */
  readonly software?: { readonly name: string; readonly version: string } | undefined
  /** Name of the listener that the connection came in on. */
  readonly listener: string
  readonly principal: string
  readonly apiKey: number
  readonly apiVersion: number
  readonly connectionId: number
  /** Absent if the request did not come directly from a client. */
  readonly connection?: RequestConnection | undefined
  nowMs(): number
}
