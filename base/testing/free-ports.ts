/**
 * Reserves TCP ports for tests. A test needs one if it listens on a port again, or relies on a
 * closed port staying closed, because the kernel can give an ephemeral port to another process as
 * soon as it is closed.
 *
 * A reservation is a UDP socket with the same port number. It leaves the TCP port free, excludes
 * other test processes, and ends with this process even after a crash.
 */
import { randomInt } from 'node:crypto'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'

const HOST = '127.0.0.1'
/**
 * The default range is below the ephemeral ports, and above 10080, which `fetch` and browsers
 * block. TEST_PORTS=FIRST-LAST narrows it on a shared machine. Parallel processes share the range.
 */
const PORT_RANGE = process.env['TEST_PORTS']?.split('-').map(Number) ?? []
export const PORT_MIN: number = PORT_RANGE[0] ?? 10_100
export const PORT_MAX: number = PORT_RANGE[1] ?? 32_000
const ATTEMPTS_MAX = 100
/** Beyond this count, a process releases its oldest reservation. */
const RESERVATIONS_MAX = Math.min(500, (PORT_MAX - PORT_MIN) / 2)

const reservations: Socket[] = []

/** Reserves `port`. Returns false if it is already reserved or in use. */
export async function tryReservePort(port: number): Promise<boolean> {
  const reservation = createSocket('udp4').unref()
  const probe = createServer((socket) => socket.destroy())
  try {
    await once(reservation.bind(port, HOST), 'listening')
    await once(probe.listen(port, HOST), 'listening')
  } catch {
    reservation.close()
    return false
  }
  await once(probe.close(), 'close')
  if (reservations.push(reservation) > RESERVATIONS_MAX) reservations.shift()!.close()
  return true
}

/** Reserves a loopback port on which nothing listens. */
export async function freePort(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = randomInt(PORT_MIN, PORT_MAX)
    if (await tryReservePort(port)) return port
  }
  throw new Error(`no free port was found in ${PORT_MIN}-${PORT_MAX}; widen TEST_PORTS`)
}

export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, freePort))
}
