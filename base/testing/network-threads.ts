/** Runs a test's sockets on this thread, and on network threads. */
import { localSockets, type Sockets } from '../real/sockets.ts'
import { NetworkThreads, type NetworkThreadsOptions } from '../real/threads/network-threads.ts'

/** Starts two threads on any machine. A thread that fails ends the test. */
export function startThreads(options: Partial<NetworkThreadsOptions> = {}): NetworkThreads {
  const threads = new NetworkThreads({
    script: new URL('network-thread.ts', import.meta.url),
    machine: { cores: 2, affordable: 2, platform: 'linux' },
    onFailure(error) {
      throw error
    },
    ...options,
  })
  threads.limit(() => 2)
  return threads
}

/** Describes the same tests for both places of sockets. */
export function describeSockets(name: string, tests: (sockets: () => Sockets) => void): void {
  describe(name, () => tests(() => localSockets))
  describe(`${name}, with network threads`, () => {
    let threads: NetworkThreads
    before(() => {
      threads = startThreads()
    })
    after(() => threads.close())
    tests(() => threads)
  })
}
