/**
 * `odradek/client`: a producer, a consumer and an admin client with typed topics.
 *
 *     const orders = topic('orders', { key: string, value: json<{ amount: number }>() })
 *     const client = await connect({ brokers: 'localhost:9092' })
 *     await client.send(orders, { key: 'ann', value: { amount: 120 } })
 *     await client.consume(orders, { group: 'billing' }, ({ key, value }) => ...)
 */
import type { Client, ClientOptions } from './types.ts'

export { UserError, type UserErrorCode } from '../../base/errors.ts'
export type * from './admin/backup-types.ts'
export type * from './admin/types.ts'
export {
  ClientError,
  type ClientErrorCode,
  KafkaError,
  ProcessingError,
  SendError,
} from './errors.ts'
export type { DiagnosticEvents } from './observe/channels.ts'
export type { LogFields } from './observe/log.ts'
export type {
  ConnectionOptions,
  LibraryOptions,
  Login,
  OAuthLogin,
  TlsOptions,
} from './options/connection-options.ts'
export type { Duration } from './options/duration.ts'
export type { Codec } from './topics/codec.ts'
export { bytes, json, string } from './topics/codec.ts'
export type { Topic } from './topics/topic.ts'
export { topic } from './topics/topic.ts'
export type * from './types.ts'

/** Resolves when a broker has accepted the client. It waits for brokers that are still starting. */
export async function connect(options: ClientOptions): Promise<Client> {
  // The protocol is most of the code, and a module that only declares topics does not need it.
  return (await import('./connect.ts')).connect(options)
}
