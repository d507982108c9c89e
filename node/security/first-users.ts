/**
 * Parses `sasl.first.users`, which has the format of Kafka's `kafka-storage format --add-scram`:
 * `SCRAM-SHA-512=[name=alice,password=secret]`, with optional `iterations` and `salt` (base64).
 */
import { UserError } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'
import { isPasswordMechanism } from '../../base/security/mechanisms.ts'
import {
  credentialOf,
  ITERATIONS_MAX,
  ITERATIONS_MIN,
  SALT_BYTES,
  saltPassword,
} from '../../base/security/scram.ts'
import type { NewUser } from '../../kafka/metadata/security/users.ts'

const SETTING = 'sasl.first.users'
const ONE = /\s*([\w-]+)=\[([^\]]*)\]\s*(?:,|$)/y
const FIELD = /^\s*(name|password|iterations|salt)\s*=\s*(?:"([^"]*)"|(.*?))\s*$/

/** Throws UserError. The message never quotes the setting, because it contains passwords. */
export async function firstUsers(text: string, random: Random): Promise<NewUser[]> {
  const users: NewUser[] = []
  const pattern = new RegExp(ONE)
  while (pattern.lastIndex < text.length) {
    const match = pattern.exec(text)
    if (match === null) throw malformed()
    users.push(await userOf(match[1]!, match[2]!, random))
  }
  return users
}

async function userOf(mechanism: string, inner: string, random: Random): Promise<NewUser> {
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
  const given = fields.get('salt')
  const salt = given === undefined ? random.bytes(SALT_BYTES) : Buffer.from(given, 'base64')
  const salted = await saltPassword(mechanism, password, { salt, iterations })
  return { name, mechanism, credential: credentialOf(mechanism, salted, { salt, iterations }) }
}

const malformed = () =>
  new UserError(
    `${SETTING} is malformed. Use SCRAM-SHA-512=[name=NAME,password=PASSWORD]; a password ` +
      'must not contain commas or brackets',
  )
