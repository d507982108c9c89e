/** Parses the value of `--http`. */
import { UserError } from '../../base/errors.ts'
import { EXIT } from './session.ts'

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
