/** The published declarations include this type, so it is kept apart from the implementation. */
import type { ConnectionOptions } from 'node:tls'

/** How a client verifies servers. */
export interface TlsTrust {
  /** The trusted CAs in PEM format, or undefined for Node's default CAs. */
  readonly authorities: string | undefined
  /** Enables hostname verification. */
  readonly checksHost: boolean
  /** The client's certificate chain and key in PEM format, for servers that request them. */
  readonly identity?: { readonly chain: string; readonly key: string } | undefined
  /** Further options of `tls.connect`, which replace our defaults. */
  readonly options?: ConnectionOptions
  /**
   * The hosts and certificates that `options.checkServerIdentity` has accepted. They stand in for
   * that function in another thread.
   */
  readonly accepted?: Set<string>
}
