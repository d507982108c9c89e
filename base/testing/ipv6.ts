/** Skips a test if the machine has no IPv6. */

import { realNetwork } from '../real/network.ts'
import { skip } from './skip.ts'

export async function skipWithoutIpv6(context: Mocha.Context): Promise<void> {
  const nobody = () => ({ onBytes() {}, onDrain() {}, onClose() {} })
  const listener = await realNetwork.listen({ host: '::1', port: 0 }, nobody).catch(() => undefined)
  if (listener === undefined) skip(context, 'no IPv6 on this machine')
  await listener.close()
}
