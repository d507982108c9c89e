/** Tests whether a TCP address can be listened on, or connected to. */
import { connect, createServer } from 'node:net'
import type { Address } from '../../base/address.ts'

/** Tries to listen, and releases the port. Returns the error code, or undefined on success. */
export function bindError({ host, port }: Address): Promise<string | undefined> {
  return new Promise((resolve) => {
    const server = createServer()
    server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message))
    server.listen({ host, port, exclusive: true }, () => server.close(() => resolve(undefined)))
  })
}

/** Tries to connect. Returns the error code, or undefined on success. */
export function connectError({ host, port }: Address, timeoutMs = 0): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host, port })
    const end = (code: string | undefined) => {
      socket.destroy()
      resolve(code)
    }
    socket.setTimeout(timeoutMs, () => end('ETIMEDOUT'))
    socket.once('connect', () => end(undefined))
    socket.once('error', (error: NodeJS.ErrnoException) => end(error.code ?? error.message))
  })
}
