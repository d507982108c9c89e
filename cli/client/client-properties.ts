/** Gives a command the brokers, TLS and SASL settings of the file that --command-config names. */
import type { Network } from '../../base/network.ts'
import { realClock } from '../../base/real/clock.ts'
import { RealNetwork, realNetwork } from '../../base/real/network.ts'
import { realRandom } from '../../base/real/random.ts'
import { tokenSupplier } from '../../base/security/token-source.ts'
import type { SaslCredentials } from '../../libraries/client/connection.ts'
import {
  type ClientConfig,
  readConfigFile,
  type Security,
  textOf,
} from '../../libraries/client/options/config-file.ts'
import { FilePassword } from '../../libraries/client/options/file-password.ts'

export interface Access {
  readonly network: Network
  readonly login: SaslCredentials | undefined
  /** The value of `bootstrap.servers`. */
  readonly brokers: string | undefined
}

/** Loads the file. Throws UserError, whose message never includes a password. */
export function accessOf(file: string | undefined): Access {
  const { trust, login, brokers }: ClientConfig = file === undefined ? {} : readConfigFile(file)
  const network = trust === undefined ? realNetwork : new RealNetwork({ trust })
  if (login?.mechanism !== 'OAUTHBEARER') {
    const own = login && { ...login, random: realRandom, file: new FilePassword(file!, login) }
    return { network, brokers, login: own }
  }
  const { source, ...rest } = login
  const token = tokenSupplier(source, { clock: realClock, fetch, readText: textOf })
  return { network, brokers, login: { ...rest, token } }
}

/** Like `accessOf`, but returns plain data. */
export function securityOf(file: string | undefined): Security {
  if (file === undefined) return {}
  const { trust, login } = readConfigFile(file)
  return { trust, login }
}
