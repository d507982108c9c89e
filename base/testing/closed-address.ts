import { freePort } from './free-ports.ts'

/** Returns a loopback address that refuses connections, and that no other test will listen on. */
export async function closedAddress(): Promise<string> {
  return `127.0.0.1:${await freePort()}`
}
