/** Derives the SCRAM credentials of the users in `sasl.first.users`. */
import type { Random } from '../../base/random.ts'
import { credentialOf, SALT_BYTES, saltPassword } from '../../base/security/scram.ts'
import type { FirstUser } from '../../kafka/config/first-users.ts'
import type { NewUser } from '../../kafka/metadata/security/users.ts'

export async function withCredentials(
  users: readonly FirstUser[],
  random: Random,
): Promise<NewUser[]> {
  const hashed: NewUser[] = []
  for (const { name, mechanism, password, iterations, isScraper, ...given } of users) {
    const hashing = { salt: given.salt ?? random.bytes(SALT_BYTES), iterations }
    const salted = await saltPassword(mechanism, password, hashing)
    const credential = credentialOf(mechanism, salted, hashing)
    hashed.push({ name, mechanism, credential, isScraper })
  }
  return hashed
}
