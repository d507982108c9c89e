/**
 * Loaded into a node with `--import` by timeline.ts. Timestamps the socket, disk and replication
 * I/O of one topic. It patches the I/O classes from outside, so a normal node has no tracing
 * overhead. Times come from the monotonic clock that all processes on the machine share.
 */
import { writeFileSync } from 'node:fs'
import type { DiskFile } from '../../../base/disk.ts'
import type { Connection, ConnectionHandler } from '../../../base/network.ts'
import { RealDisk } from '../../../base/real/disk.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { GrpcStream } from '../../../proto/grpc-stream.ts'
import { FORMAT } from '../../../replication/stream/messages.ts'

export const TIMELINE_TOPIC = 'timeline'

export type TraceKind =
  | 'arrived' // bytes arrived from a client
  | 'written'
  | 'sync begun'
  | 'synced'
  | 'records sent'
  | 'records come'
  | 'position sent'
  | 'position come'
  | 'answered'

export interface TraceEvent {
  readonly kind: TraceKind
  readonly atUs: number
}

export const nowUs = (): number => Number(process.hrtime.bigint()) / 1000

/** The output file, which differs for each node. */
const file = process.env['TIMELINE_FILE']
const DATA = 16
const POSITION = 4
/** A replication data message shorter than this carries only a high watermark and no records. */
const RECORDS_BYTES = 100

if (file !== undefined) {
  const events: TraceEvent[] = []
  install((kind) => events.push({ kind, atUs: nowUs() }))
  process.on('exit', () => writeFileSync(file, JSON.stringify(events)))
}

function install(note: (kind: TraceKind) => void): void {
  const { listen } = realNetwork
  realNetwork.listen = (options, accept) =>
    listen.call(realNetwork, options, (connection) => {
      watchConnection(connection, note)
      return watchHandler(accept(connection), note)
    })
  const { open } = RealDisk.prototype
  RealDisk.prototype.open = function (path, mode) {
    const opened = open.call(this, path, mode)
    const isWatched = path.includes(`/${TIMELINE_TOPIC}-0/`) && path.endsWith('.log')
    if (isWatched) watchFile(opened, note)
    return opened
  }
  const { send, received } = GrpcStream.prototype
  GrpcStream.prototype.send = function (message) {
    const kind = kindOf(message)
    if (kind !== undefined) note(kind === DATA ? 'records sent' : 'position sent')
    return send.call(this, message)
  }
  GrpcStream.prototype.received = function (message) {
    const kind = kindOf(message)
    if (kind !== undefined) note(kind === DATA ? 'records come' : 'position come')
    received.call(this, message)
  }
}

/** Replication messages are recognised by their first byte, which no other message shares. */
function kindOf(message: Uint8Array): number | undefined {
  if (message[0] !== FORMAT) return undefined
  if (message[1] === POSITION) return POSITION
  return message[1] === DATA && message.length >= RECORDS_BYTES ? DATA : undefined
}

function watchConnection(connection: Connection, note: (kind: TraceKind) => void): void {
  const write = connection.write.bind(connection)
  connection.write = (buffers) => {
    note('answered')
    write(buffers)
  }
}

function watchHandler(handler: ConnectionHandler, note: (kind: TraceKind) => void) {
  const onBytes = handler.onBytes.bind(handler)
  handler.onBytes = (slab, start, end) => {
    note('arrived')
    onBytes(slab, start, end)
  }
  return handler
}

function watchFile(opened: DiskFile, note: (kind: TraceKind) => void): void {
  const write = opened.write.bind(opened)
  const sync = opened.sync.bind(opened)
  opened.write = (source, start, end, position) => {
    write(source, start, end, position)
    note('written')
  }
  opened.sync = async () => {
    note('sync begun')
    await sync()
    note('synced')
  }
}
