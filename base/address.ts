/** Formats socket addresses, and turns listen failures into actionable error messages. */
import { UserError } from './errors.ts'

export interface Address {
  readonly host: string
  readonly port: number
}

export function hostPort({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`
}

/** The port is already in use. */
export class TakenPortError extends UserError {
  readonly port: number

  constructor(message: string, port: number, options?: { cause?: unknown }) {
    super(message, 1, options)
    this.port = port
  }
}

const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: 'because the port is in use: stop the other process, or choose another port',
  EADDRNOTAVAIL: 'because the address is not local: use an address of this machine, or 0.0.0.0',
  ENOTFOUND: 'because the host name cannot be resolved: use a local address, or 0.0.0.0',
}

/**
 * Explains EACCES: ports below 1024 are privileged, and Windows may reserve any port for Hyper-V.
 */
function whyDenied(port: number): string {
  if (port < 1024) return 'without elevated privileges: choose a port above 1023'
  return (
    'because the system has reserved that port: choose another one (on Windows, see ' +
    'netsh interface ipv4 show excludedportrange tcp)'
  )
}

/**
 * Converts a listen failure to a `UserError`. The code is taken from the message if it is not set.
 */
export function listenError(error: NodeJS.ErrnoException, address: Address): UserError {
  const code = error.code ?? /\b(E[A-Z]{4,})\b/.exec(error.message)?.[1]
  const known = code === 'EACCES' ? whyDenied(address.port) : REASONS[code ?? '']
  const text = known ?? `(${code ?? error.message}); check the address and the port`
  const message = `cannot listen on ${hostPort(address)} ${text}`
  if (code === 'EADDRINUSE') return new TakenPortError(message, address.port, { cause: error })
  return new UserError(message, 1, { cause: error })
}

export function isLoopback(address: string | undefined): boolean {
  if (address === undefined) return false
  return address === '::1' || /^(::ffff:)?127\.\d+\.\d+\.\d+$/.test(address)
}

/** An IPv6 address may be in brackets, as in a URL. */
export const isLoopbackHost = (host: string): boolean =>
  host === 'localhost' || host === '[::1]' || isLoopback(host)

/** The hosts with which a socket binds every interface. */
export const WILDCARDS: readonly string[] = ['', '::', '0.0.0.0']
