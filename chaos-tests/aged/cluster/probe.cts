/**
 * Loaded into a node with `--require`. Responds to each connection on the socket PROBE_SOCKET with
 * the process's `Usage`. It needs Linux.
 */
const fs: typeof import('node:fs') = require('node:fs')
const v8: typeof import('node:v8') = require('node:v8')
const net: typeof import('node:net') = require('node:net')

const TICK_MS = 10

function serve(path: string): void {
  const schedule = fs.openSync('/proc/thread-self/schedstat', 'r')
  const line = Buffer.alloc(128)
  // This clock stops while the thread waits for a core, so other processes cannot cause a block.
  const ownMs = (): number => {
    const nowMs = performance.now()
    const fields = line.toString('latin1', 0, fs.readSync(schedule, line, 0, line.length, 0))
    const isInterrupted = performance.now() - nowMs > 1
    return isInterrupted ? ownMs() : nowMs - Number(fields.split(' ')[1]) / 1e6
  }
  let lastMs: number | undefined
  let blockMs = 0
  setInterval(() => {
    const nowMs = ownMs()
    blockMs = Math.max(blockMs, nowMs - (lastMs ?? nowMs))
    lastMs = nowMs
  }, TICK_MS).unref()
  const counter = (file: string, name: string): number =>
    Number(new RegExp(`${name}:\\s+(\\d+)`).exec(fs.readFileSync(`/proc/self/${file}`, 'utf8'))![1])
  fs.rmSync(path, { force: true })
  const server = net.createServer((socket) => {
    socket.once('data', (request) => {
      let codeBytes = 0
      if (request.toString() === 'collect') {
        globalThis.gc!()
        const code = v8.getHeapCodeStatistics()
        codeBytes = code.code_and_metadata_size + code.bytecode_and_metadata_size
      }
      const { heapUsed, arrayBuffers } = process.memoryUsage()
      const usage = {
        blockMs,
        heapBytes: heapUsed - codeBytes,
        bufferBytes: arrayBuffers,
        peakResidentBytes: counter('status', 'VmHWM') * 1024,
        readBytes: counter('io', 'rchar'),
        descriptors: fs.readdirSync('/proc/self/fd').length,
        timers: process.getActiveResourcesInfo().filter((kind) => kind === 'Timeout').length,
      }
      socket.end(JSON.stringify(usage))
      blockMs = 0
      lastMs = undefined
    })
  })
  server.listen(path).unref()
}

const socketPath = process.env['PROBE_SOCKET']
// The node's threads and child processes load this file too.
delete process.env['PROBE_SOCKET']
if (socketPath !== undefined) serve(socketPath)
