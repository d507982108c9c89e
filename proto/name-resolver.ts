/**
 * A gRPC name resolver that uses base/real/names.ts, like every other DNS lookup. The built-in
 * resolver would wait for an unresponsive DNS server separately for each channel, and would not
 * report the cause of the failure.
 */
import { type ChannelOptions, experimental, Metadata, status } from '@grpc/grpc-js'
import { type Address, hostPort } from '../base/address.ts'
import { realNames } from '../base/real/names.ts'

/** Marks a failed lookup, which gRPC passes on to its calls only as text. */
export const UNRESOLVED = 'cannot resolve'

const SCHEME = 'node'
const ADDRESS_OPTION = 'odradek.address'

type Listener = experimental.ResolverListener
type ResolverConstructor = Parameters<typeof experimental.registerResolver>[1]
type Target = Parameters<ResolverConstructor['getDefaultAuthority']>[0]

/** Returns the target and options for a channel to this address. */
export function channelTo(address: Address): { target: string; options: ChannelOptions } {
  return { target: `${SCHEME}:${hostPort(address)}`, options: { [ADDRESS_OPTION]: address } }
}

class NameResolver implements experimental.Resolver {
  readonly #address: Address
  readonly #listener: Listener
  /** A token that identifies the lookup in flight. */
  #asked: object | undefined
  /** The last result reported. Reporting an unchanged result would make the channel start over. */
  #told: string | undefined

  constructor(_target: Target, listener: Listener, options: ChannelOptions) {
    this.#address = options[ADDRESS_OPTION] as Address
    this.#listener = listener
  }

  static getDefaultAuthority(target: Target): string {
    return target.path
  }

  updateResolution(): void {
    if (this.#asked !== undefined) return
    const question = {}
    this.#asked = question
    const { host, port } = this.#address
    const answer = (result: Parameters<Listener>[0]) => {
      if (this.#asked !== question) return
      this.#asked = undefined
      const told = result.ok ? JSON.stringify(result.value) : undefined
      if (told !== undefined && told === this.#told) return
      this.#told = told
      this.#listener(result, {}, null, '')
    }
    realNames.lookupPeer(host).then(
      (found) => {
        const endpoints = found.map(({ address }) => ({ addresses: [{ host: address, port }] }))
        answer(experimental.statusOrFromValue(endpoints))
      },
      ({ code }: NodeJS.ErrnoException) => {
        const details = `${UNRESOLVED} ${host} (${code})`
        const metadata = new Metadata()
        answer(experimental.statusOrFromError({ code: status.UNAVAILABLE, details, metadata }))
      },
    )
  }

  destroy(): void {
    this.#asked = undefined
    this.#told = undefined
  }
}

experimental.registerResolver(SCHEME, NameResolver)
