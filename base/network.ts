/**
 * The network interface: byte streams between clients and nodes. A stream may be split into chunks
 * at any point. The bytes passed to `onBytes` are valid only during that call, because the buffer
 * (slab) is reused.
 */

/** A socket reports only the end of a write, so a connection writes at most this much at a time. */
export const WRITE_STEP_BYTES = 1024 * 1024

export interface ConnectionHandler {
  /** A hint for the size of an accepted connection's next read, which is taken after each read. */
  readonly readBytesMax?: number
  /** `slab[start, end)` has arrived. Copy what must outlive the call. Must not throw. */
  onBytes(slab: Buffer, start: number, end: number): void
  /** Called when the write queue has drained below its limit, which ends backpressure. */
  onDrain(): void
  /** Called exactly once, as the last event. `error` is undefined if the stream ended cleanly. */
  onClose(error: Error | undefined): void
}

export interface Connection {
  /** The peer's 'host:port', for logs. */
  readonly remote: string
  readonly remoteAddress: string
  /** The peer's certificate in DER format, if it presented a trusted one. */
  readonly certificate?: Buffer | undefined
  /** True if the connection has been through `ListenOptions.beforeHandshake`. */
  readonly wasPending?: boolean
  /** Undefined unless the socket lives on a network thread. */
  readonly thread?: SocketThread | undefined
  /**
   * Queues the buffers in order, and writes them in one system call if possible. They must not be
   * modified while `queuedBytes` includes them.
   */
  write(buffers: readonly Uint8Array[]): void
  /**
   * Returns the number of bytes that are queued but not yet passed to the kernel. It falls in steps
   * of up to `WRITE_STEP_BYTES`. What is written after the peer has ended is never sent, but counts
   * until the connection closes. Otherwise the caller would take earlier bytes for sent.
   */
  queuedBytes(): number
  /** Stops reading, to apply backpressure. Bytes in flight may still be delivered. Idempotent. */
  pause(): void
  resume(): void
  /** Sends the queued bytes and then closes the stream. */
  end(): void
  /** Closes immediately and drops the queued bytes. `onClose` is called later. Idempotent. */
  destroy(error?: Error): void
}

export interface SocketThread {
  /**
   * Calls `done` once the bytes that have reached the kernel have been delivered, which takes one
   * turn without a thread. It waits while the connection is paused. A later call replaces `done`.
   */
  afterReading(done: () => void): void
}

export interface ListenOptions {
  /** The host to bind, or '' for all IPv4 and IPv6 addresses. */
  readonly host: string
  /** The port to bind, or 0 for any free port. */
  readonly port: number
  /** The listener's name, which selects its certificate if the network has several. */
  readonly name?: string
  /** Enables TLS, with a certificate that the network was created with. */
  readonly isEncrypted?: boolean
  /** Whether a TLS client certificate is requested or required (`ssl.client.auth`). */
  readonly asksCertificate?: CertificateDemand
  /**
   * Called for each TCP connection to a TLS listener, and must start or destroy it. The returned
   * function is called once, when the connection closes or just before it is passed to `accept`.
   */
  readonly beforeHandshake?: (connection: PendingConnection) => () => void
}

/** A connection whose TLS handshake has not started. Nothing is read from it until it starts. */
export interface PendingConnection extends Pick<Connection, 'remote' | 'remoteAddress'> {
  startHandshake(): void
  /** Closes the connection, even during the handshake. Idempotent. */
  destroy(): void
}

export type CertificateDemand = 'none' | 'requested' | 'required'

export interface Listener {
  readonly port: number
  /** Stops accepting connections. Existing connections stay open. */
  close(): Promise<void>
}

export interface Network {
  /** Rejects with a `UserError` that names the address if it is in use or not local. */
  listen(
    options: ListenOptions,
    accept: (connection: Connection) => ConnectionHandler,
  ): Promise<Listener>
  /** Rejects if the connection is refused or is not established within `timeoutMs`. */
  connect(
    options: { readonly host: string; readonly port: number; readonly timeoutMs: number },
    handler: (connection: Connection) => ConnectionHandler,
  ): Promise<Connection>
}

export interface ThreadLoad {
  readonly socketCount: number
  /** The time for which the thread has worked since it started. */
  readonly activeMs: number
  readonly idleMs: number
}

/** Memory that the network threads can verify and send without a copy. There is only a little. */
export interface SharedBlocks {
  /** The size of the block that `lend` would return, or 0 if it must not be called now. */
  readonly lendableBytes: number
  lend(): Buffer
  giveBack(block: Buffer): void
  /** Checks the CRCs of the batches in a part of a block, which nobody may use meanwhile. */
  verify(bytes: Buffer): Promise<boolean>
}

/** The threads that own the sockets of clients and of replication, behind `Network` and `Rpc`. */
export interface NetworkThreadsPort extends SharedBlocks {
  /** Sets how many threads take new connections. With undefined, the machine decides. */
  limit(wanted: () => number | undefined): void
  /** After the limit is lowered, the last threads are listed only while they have sockets. */
  loads(): readonly ThreadLoad[]
}
