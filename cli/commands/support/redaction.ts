/** Removes secrets from the files and responses that go into a support bundle. */
import { brokerSetting } from '../../../kafka/config/settings.ts'

const HIDDEN = '(hidden)'
const SECRET_WORD = 'password|passwd|passphrase|secret|token|jaas|credential|hmac'
const SECRET_NAME = new RegExp(`${SECRET_WORD}|\\.key$`, 'i')
/** A name that is safe to show. Stray lines of a key or a password do not look like this. */
const SETTING_NAME = /^[a-z][a-z0-9]*(?:\.[\w-]+)+$/
const PER_LISTENER = /^listener\.name\.[^.]+\./

/** A value in escaped quotes (inside a JSON string), in quotes, or up to the next whitespace. */
const VALUE = /\\"(?:[^\\\n]|\\\\\\.|\\[^"])*\\"|"(?:[^"\\\n]|\\.)*"|'[^'\n]*'|\S+/.source
/** Ends the name in NAME=VALUE, NAME: VALUE and "NAME":"VALUE". */
const ASSIGN = /(?:\\?["'])?[ \t]*[=:][ \t]*/.source
const JSON_STRING = /"(?:[^"\\\n]|\\.)*"/.source

/** Applied in order. The first group of each pattern is kept. */
const SECRETS: readonly RegExp[] = [
  // These values contain spaces and several secrets, so the rest of the line is hidden.
  new RegExp(
    `((?:jaas\\.config|first\\.users|keystore\\.key|authorization)${ASSIGN})(?:${JSON_STRING}|.+)`,
    'gi',
  ),
  new RegExp(
    `((?:${SECRET_WORD})[\\w.-]{0,100}${ASSIGN})(?:(?<=":[ \\t]?)[\\w.-]+(?=[,}\\n])|${VALUE})`,
    'gi',
  ),
  // Static JAAS users, command-line flags, HTTP credentials, URLs and JWTs.
  new RegExp(`(\\buser_[^\\s=]{1,255}[ \\t]*=[ \\t]*)(?:${VALUE})`, 'g'),
  new RegExp(`(--[\\w-]{0,40}(?:password|secret|token)[ \\t]+)(?:${VALUE})`, 'gi'),
  /(\b(?:Basic|Bearer) )[\w+/.~=-]{8,}/g,
  /(:\/\/)[^\s/"]+(?=@)/g,
  // Any parameter in a URL's query or fragment can be a key or a signature.
  /(:\/\/[^\s"?#]{0,2000}[?#])(?:[^\s"\\]|\\+[^\s"\\])+/g,
  /()(?<![\w-])eyJ[\w-]+\.[\w-]+\.[\w-]*/g,
]

const KEY_BOUNDARY = /-----(BEGIN|END) [A-Z0-9 ]*PRIVATE KEY-----/g
/** More than the PEM form of the largest keys in use. */
const KEY_CHARACTERS_MAX = 16_384

/**
 * Redacts a properties file. A secret can be in a comment, under a misspelled name or on a line
 * that lost its backslash, so only the values of known settings that are not secrets are kept.
 */
export function withoutSecretSettings(text: string): string {
  const lines: string[] = []
  let entry: string | undefined
  for (const raw of text.replace(/^\uFEFF/, '').split(/\r\n|\n|\r/)) {
    const line = raw.trimStart()
    if (entry === undefined && /^[#!]/.test(line)) {
      lines.push(`# ${HIDDEN}`)
      continue
    }
    entry = (entry ?? '') + line
    if (/(?:^|[^\\])(?:\\\\)*\\$/.test(line)) entry = entry.slice(0, -1)
    else {
      lines.push(redactEntry(entry))
      entry = undefined
    }
  }
  if (entry !== undefined) lines.push(redactEntry(entry))
  return lines.join('\n')
}

function redactEntry(entry: string): string {
  if (entry === '') return ''
  const [, name = '', value = ''] = /^([^\s=:]+)\s*[=:\s]\s*(.*)$/s.exec(entry) ?? []
  const type = brokerSetting(name.replace(PER_LISTENER, ''))?.type
  if (type === undefined && !SETTING_NAME.test(name)) return HIDDEN
  if (type === undefined || type === 'PASSWORD' || SECRET_NAME.test(name)) {
    return `${name}=${HIDDEN}`
  }
  // A value can end in a comment, or in the next setting if there is a stray backslash.
  const shown = withoutSecrets(value.replace(/\s[#!].*/s, ` # ${HIDDEN}`))
  const at = shown.indexOf(HIDDEN)
  return `${name}=${at < 0 ? shown : shown.slice(0, at) + HIDDEN}`
}

/** Redacts private keys, and values whose names suggest a secret, in arbitrary text. */
export function withoutSecrets(text: string): string {
  // The value of a JSON field becomes a string, so that the document can still be parsed.
  const hide = (_all: string, kept: string) =>
    /[^\\]":\s*$/.test(kept) ? `${kept}"${HIDDEN}"` : kept + HIDDEN
  return SECRETS.reduce((rest, secret) => rest.replace(secret, hide), withoutKeys(text))
}

/** Also hides a key that lacks its first or last line, as at either end of a log's tail. */
function withoutKeys(text: string): string {
  const boundaries = [...text.matchAll(KEY_BOUNDARY)]
  let shown = ''
  let from = 0
  boundaries.forEach(({ 0: marker, 1: kind, index }, at) => {
    if (kind === 'BEGIN') {
      const next = boundaries[at + 1]
      shown += `${text.slice(from, index)}${HIDDEN}`
      const isComplete = next?.[1] === 'END'
      from = isComplete ? next.index + next[0].length : index + KEY_CHARACTERS_MAX
    } else if (index >= from) {
      shown += `${text.slice(from, Math.max(from, index - KEY_CHARACTERS_MAX))}${HIDDEN}`
      from = index + marker.length
    }
  })
  return shown + text.slice(from)
}
