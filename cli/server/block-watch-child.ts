/**
 * The child process of the block watch. A thread cannot shut down a socket without taking over its
 * descriptor, so this process does that with copies of the descriptors.
 *
 * The function runs from its source text, so this module must declare and import no other value.
 */
export interface InheritedSockets {
  readonly count: number
  /** The listeners come before the connections. */
  readonly listenerCount: number
  readonly backlog: number
}

/** Ends the connections, and rejects new ones until standard input ends. */
export function shutDownSockets({ count, listenerCount, backlog }: InheritedSockets): void {
  const { createServer, Socket } = process.getBuiltinModule('node:net')
  const FIRST_FD = 3
  const ignore = () => {}
  for (let index = 0; index < count; index++) {
    const fd = FIRST_FD + index
    try {
      if (index < listenerCount) {
        const server = createServer((socket) => socket.destroy())
        server.on('error', ignore).listen({ fd, backlog })
      } else new Socket({ fd, readable: false }).on('error', ignore).end()
    } catch {
      // The descriptor is no longer a socket.
    }
  }
  process.stdin.on('close', () => process.exit()).resume()
}
