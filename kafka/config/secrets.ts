/**
 * Keeps secrets out of error messages. The value of a secret setting is never quoted, so a secret
 * can appear only where a mistake has moved it: into another value, or into a name.
 */
import { UserError } from '../../base/errors.ts'
import { BROKER_SETTINGS } from './broker-settings.ts'
import { brokerSetting } from './settings.ts'

/** Also a client's secret, whose file may be taken for a node's. */
const SECRET_NAMES = [
  ...BROKER_SETTINGS.filter(({ type }) => type === 'PASSWORD').map(({ name }) => name),
  'sasl.oauthbearer.client.credentials.client.secret',
]
const ANY_SECRET_NAME = SECRET_NAMES.toSorted((a, b) => b.length - a.length)
  .map((name) => name.replaceAll('.', '[._]'))
  .join('|')
const ASSIGNMENT = new RegExp(`(${ANY_SECRET_NAME})[ \\t=:]`, 'i')
const SECRET_NAME = new RegExp(`^.*?(?:${ANY_SECRET_NAME})`, 'i')

export const isSecretSetting = (name: string): boolean =>
  brokerSetting(name)?.type === 'PASSWORD' || SECRET_NAME.exec(name)?.[0] === name

/** Throws UserError if a value has swallowed a secret setting, which later errors would quote. */
export function expectNoSecretIn(name: string, value: string, place: string): void {
  const secret = isSecretSetting(name) ? undefined : ASSIGNMENT.exec(value)?.[1]
  if (secret === undefined) return
  throw new UserError(
    `${place}: the value of ${shownName(name)} includes the setting ${secret}; put each setting ` +
      'on its own line, without a backslash at the end',
  )
}

/** Shortens an unknown name that may be a secret setting without its separator. */
export function shownName(name: string): string {
  const start = SECRET_NAME.exec(name)?.[0] ?? name
  // A misspelling, such as ssl.keystore.keylocation, is more likely after a short name.
  const isTypo = !start.endsWith('password') && /^[a-z.]*$/.test(name.slice(start.length))
  return start === name || isTypo ? name : `${start}...`
}

/** Hides the user and password of URLs. */
export const withoutUrlCredentials = (text: string): string =>
  text.replace(/(:\/\/)[^\s/]*@/g, '$1(hidden)@')
