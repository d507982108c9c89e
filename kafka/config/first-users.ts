/**
 * Parses `sasl.first.users`, which has the format of Kafka's `kafka-storage format --add-scram`:
 * `SCRAM-SHA-512=[name=alice,password=secret]`, with optional `iterations` and `salt` (base64).
 * The field `scrape=true` is an extension.
 */
import { UserError } from '../../base/errors.ts'
import { isPasswordMechanism, type ScramMechanism } from '../../base/security/mechanisms.ts'
import { ITERATIONS_MAX, ITERATIONS_MIN } from '../../base/security/scram.ts'

export interface FirstUser {
  readonly name: string
  readonly mechanism: ScramMechanism
  readonly password: string
  readonly iterations: number
  readonly salt: Buffer | undefined
  /** Whether the user may only read metrics, instead of being an administrator. */
  readonly isScraper: boolean
}

const SETTING = 'sasl.first.users'
const ONE = /\s*([\w-]+)=\[([^\]]*)\]\s*(?:,|$)/y
const FIELD = /^\s*(name|password|iterations|salt|scrape)\s*=\s*(?:"([^"]*)"|(.*?))\s*$/

/** Throws UserError. The message never quotes the setting, because it contains passwords. */
export function firstUsersOf(settings: { optionalText(name: string): string | null }): FirstUser[] {
  const text = settings.optionalText(SETTING) ?? ''
  const users: FirstUser[] = []
  const pattern = new RegExp(ONE)
  while (pattern.lastIndex < text.length) {
    const match = pattern.exec(text)
    if (match === null) throw malformed()
    users.push(userOf(match[1]!, match[2]!))
  }
  return users
}

function userOf(mechanism: string, inner: string): FirstUser {
  if (!isPasswordMechanism(mechanism) || mechanism === 'PLAIN') throw malformed()
  const fields = new Map<string, string>()
  for (const part of inner.split(',')) {
    const field = FIELD.exec(part)
    if (field === null) throw malformed()
    fields.set(field[1]!, field[2] ?? field[3]!)
  }
  const name = fields.get('name') ?? ''
  const password = fields.get('password') ?? ''
  const iterations = Number(fields.get('iterations') ?? ITERATIONS_MIN)
  if (name === '' || password === '') throw malformed()
  if (!(iterations >= ITERATIONS_MIN && iterations <= ITERATIONS_MAX)) {
    throw new UserError(
      `${SETTING}: iterations must be between ${ITERATIONS_MIN} and ${ITERATIONS_MAX}`,
    )
  }
  const scrape = fields.get('scrape') ?? 'false'
  if (scrape !== 'true' && scrape !== 'false') {
    throw new UserError(`${SETTING}: scrape must be true or false`)
  }
  const given = fields.get('salt')
  const salt = given === undefined ? undefined : Buffer.from(given, 'base64')
  return { name, mechanism, password, iterations, salt, isScraper: scrape === 'true' }
}

const malformed = (): UserError =>
  new UserError(
    `${SETTING} is malformed. Use SCRAM-SHA-512=[name=NAME,password=PASSWORD]; a password ` +
      'must not contain commas or brackets',
  )
