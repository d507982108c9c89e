/**
 * One of the three processes of the control. Arguments: FILE PORT PEER_PORT... It echoes each batch
 * immediately, and again once it and its peers have written and fsynced the batch. It does nothing
 * else, so its latency is that of the machine, the disk and Node.js.
 */
import { fdatasync, fdatasyncSync, openSync, writeSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { Kind, onFrames, withKind } from './bare-frames.ts'

/** The file is written in advance and then overwritten, so an fsync changes no metadata. */
const FILE_BYTES = 16 * 2 ** 20

const [path, port, ...peerPorts] = process.argv.slice(2)
const file = openSync(path!, 'w')
let position = 0
let unsynced: (() => void)[] = []
let isSyncing = false

function commitGroup(): void {
  if (isSyncing || unsynced.length === 0) return
  const group = unsynced
  unsynced = []
  isSyncing = true
  fdatasync(file, (error) => {
    if (error !== null) throw error
    isSyncing = false
    for (const onSynced of group) onSynced()
    commitGroup()
  })
}

function append(frame: Buffer, onSynced: () => void): void {
  if (position + frame.length > FILE_BYTES) position = 0
  position += writeSync(file, frame, 0, frame.length, position)
  unsynced.push(onSynced)
  commitGroup()
}

/** Returns a function that replicates a batch to the peer. It connects on first use. */
function replicatorOf(peerPort: string): (frame: Buffer, onSynced: () => void) => void {
  const waiting: (() => void)[] = []
  let socket: Socket | undefined
  return (frame, onSynced) => {
    if (socket === undefined) {
      socket = connect({ port: Number(peerPort), host: '127.0.0.1', noDelay: true })
      onFrames(socket, () => waiting.shift()!())
    }
    waiting.push(onSynced)
    socket.write(withKind(frame, Kind.replica))
  }
}

const copies = [append, ...peerPorts.map(replicatorOf)]

function serve(socket: Socket): void {
  onFrames(socket, (frame, kind) => {
    const respond = () => socket.write(withKind(frame, Kind.synced))
    if (kind === Kind.replica) return append(frame, respond)
    socket.write(frame)
    let missing = copies.length
    for (const copy of copies) copy(frame, () => --missing === 0 && respond())
  })
}

writeSync(file, Buffer.alloc(FILE_BYTES))
fdatasyncSync(file)
process.once('disconnect', () => process.exit())
createServer({ noDelay: true }, serve).listen(Number(port), '127.0.0.1', () => process.send!('up'))
