/** Parses the value of `--http`. */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { bindError } from './ports.ts'
import { addressesOf, EXIT, namedBrokers } from './session.ts'

/** Accepts HOST:PORT, or a URL such as those that `odradek dev` prints. Throws UserError. */
export function httpUrlOf(address: string): URL {
  const text = address.trim()
  const isUrl = /^https?:\/\//i.test(text)
  const whole = isUrl ? text : `http://${text}`
  const url = URL.canParse(whole) ? new URL(whole) : undefined
  if (url === undefined || (!isUrl && text.includes('/'))) {
    throw new UserError(`--http must be HOST:PORT or an HTTP URL, not '${text}'`, EXIT.usage)
  }
  if (url.username !== '' || url.password !== '') {
    throw new UserError('--http must not contain credentials; use --command-config', EXIT.usage)
  }
  return new URL(url.origin)
}

/** The default of `--http` is this machine, so a cluster that the user has named must run here. */
export async function expectOwnHttp(command: Command): Promise<void> {
  if (command.getOptionValueSource('http') !== 'default') return
  const bootstrap = process.env['ODRADEK_BOOTSTRAP']
  const brokers = namedBrokers({ ...command.opts(), ...(bootstrap && { bootstrap }) })
  if (brokers === undefined) return
  const hosts = addressesOf(brokers).map((one) => one.replace(/^\[|]?:\d+$/g, ''))
  const errors = await Promise.all(hosts.map((host) => bindError({ host, port: 0 })))
  if (errors.includes(undefined)) return
  const problem = `the cluster at ${brokers} is not known to run on this machine`
  throw new UserError(`${problem}; pass a node's http.address with --http`, EXIT.usage)
}
