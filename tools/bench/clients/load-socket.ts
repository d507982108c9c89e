/** Opens a connection of the load generator. */
import { readFileSync } from 'node:fs'
import net from 'node:net'
import tls from 'node:tls'
import type { LoadJob } from './load-job.ts'

export function socketFor({ port, authority }: LoadJob): net.Socket {
  const target = { port, host: '127.0.0.1' }
  const socket =
    authority === undefined
      ? net.connect(target)
      : tls.connect({ ...target, ca: readFileSync(authority) })
  return socket.setNoDelay(true)
}
