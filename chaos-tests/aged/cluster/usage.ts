/** Starts nodes with `probe.cts`, and reads what they use. */
import { connect } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { PROGRAM } from '../../../base/testing/program.ts'
import type { ServerProcess } from '../../../tools/rig/processes.ts'
import type { GroupOptions } from '../../../tools/rig/server-group.ts'

export interface Usage {
  /** The longest block of the event loop since the previous reading, plus up to 10 ms. */
  readonly blockMs: number
  /** After a collection, this leaves out compiled code, which grows for hours. */
  readonly heapBytes: number
  readonly bufferBytes: number
  readonly peakResidentBytes: number
  /** All bytes that the process has read, from files and sockets. */
  readonly readBytes: number
  readonly descriptors: number
  readonly timers: number
}

const pathOf = (name: string): string => join(import.meta.dirname, name)
const socketIn = (directory: string): string => join(directory, 'probe.sock')

export const PROBED_NODES = {
  peer: 'odradek',
  count: 3,
  program: PROGRAM,
  // V8 chooses this heap limit in a container of 1 GiB.
  runtimeArguments: ['--max-old-space-size=512', '--expose-gc', '--require', pathOf('probe.cts')],
  environmentOf: (directory: string) => ({ PROBE_SOCKET: socketIn(directory) }),
} satisfies GroupOptions

/** With `collect`, the node collects its garbage first. */
export function usageOf(node: ServerProcess, request: 'read' | 'collect' = 'read'): Promise<Usage> {
  const socket = connect(socketIn(node.directory))
  socket.write(request)
  return json(socket) as Promise<Usage>
}
