import assert from 'node:assert/strict'
import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { SimRandom } from '../../sim/random.ts'
import { assertCovered, seeds, shortOrLong } from '../../testing/test-run.ts'
import { until } from '../../testing/until.ts'
import { JOINED, newRing, RingReader, RingWriter } from './ring.ts'

const RING = JSON.stringify(new URL('ring.ts', import.meta.url))
/** Sends every message back. */
const ECHO = `
  const { workerData: [there, back] } = require('node:worker_threads')
  const { RingReader, RingWriter } = require(require('node:url').fileURLToPath(${RING}))
  const writer = new RingWriter(back, setImmediate)
  new RingReader(there, (kind, id, bytes, start, end) => {
    writer.put(kind, id, Buffer.from(bytes.subarray(start, end)))
  })
  setInterval(() => {}, 1000)`

/** The messages so far, in a form that does not depend on which of them were joined. */
class Transcript {
  readonly lines: string[] = []
  sizeBytes = 0

  readonly add = (kind: number, id: number, bytes: Buffer, start: number, end: number): void => {
    if (kind === JOINED && start === end) return
    const name = `${kind} ${id} `
    if (kind !== JOINED || !this.lines.at(-1)?.startsWith(name)) this.lines.push(name)
    this.lines[this.lines.length - 1] += bytes.toString('hex', start, end)
    this.sizeBytes += end - start + Number(kind !== JOINED)
  }
}

/** Starts near the points at which the positions change their sign. */
function ringOf(random: SimRandom, sizeBytes: number): SharedArrayBuffer {
  return newRing(sizeBytes, random.pick([0, 2 ** 31]) - 16 * random.below(200))
}

/** Writes in bursts, and resolves with the transcript and whether the ring was ever full. */
async function write(random: SimRandom, writer: RingWriter, count: number) {
  const sent = new Transcript()
  const { payloadBytesMax: most } = writer
  const pauseChance = random.pick([0.02, 0.3, 0.9])
  let wasFull = false
  for (let left = count; left > 0; left--) {
    const kind = random.pick([JOINED, JOINED, JOINED, 1, 2])
    const id = random.pick([1, 1, 2 ** 31 - 1])
    const size = random.pick([0, most, random.below(20), random.below(most + 1)])
    const source = random.bytes(size + 3)
    sent.add(kind, id, source, 3, source.length)
    if (writer.tryPut(kind, id, source, 3, source.length)) source.fill(0)
    else {
      wasFull = true
      writer.put(kind, id, source.subarray(3))
    }
    if (random.chance(pauseChance)) await new Promise(setImmediate)
  }
  return { sent, wasFull }
}

describe('base/real/threads/ring', () => {
  it('delivers every message once and in order, whatever the sizes and pauses', async () => {
    let fullCount = 0
    for (const seed of seeds(shortOrLong(40, 2000))) {
      const random = new SimRandom(seed)
      const memory = ringOf(random, random.pick([128, 256, 4096]))
      const received = new Transcript()
      new RingReader(memory, received.add)
      const writer = new RingWriter(memory, random.pick([setImmediate, process.nextTick]))
      const { sent, wasFull } = await write(random, writer, 200)
      const isDone = () => received.sizeBytes >= sent.sizeBytes
      await until(`seed ${seed} is delivered`, isDone, { intervalMs: 1 })
      assert.deepEqual(received.lines, sent.lines, `seed ${seed}`)
      fullCount += Number(wasFull)
    }
    assertCovered(fullCount > 10, 'the ring is often full')
  })

  it('loses no message and no wake-up between two threads', async () => {
    for (const seed of seeds(shortOrLong(2, 40))) {
      const random = new SimRandom(seed)
      const sizeBytes = seed % 2 === 0 ? 256 : 4096
      const rings = [ringOf(random, sizeBytes), ringOf(random, sizeBytes)] as const
      const received = new Transcript()
      new RingReader(rings[1], received.add)
      const writer = new RingWriter(rings[0], process.nextTick)
      const worker = new Worker(ECHO, { eval: true, execArgv: [], workerData: rings })
      try {
        await once(worker, 'online')
        const { sent } = await write(random, writer, 3000)
        await until(`seed ${seed} is delivered`, () => received.sizeBytes >= sent.sizeBytes)
        assert.deepEqual(received.lines, sent.lines, `seed ${seed}`)
      } finally {
        await worker.terminate()
      }
    }
  })

  it('never reads the waiting bytes of a socket after they were discarded', async () => {
    const memory = newRing(256)
    const received = new Transcript()
    new RingReader(memory, received.add)
    const writer = new RingWriter(memory, setImmediate)
    while (writer.tryPut(1, 1, Buffer.of(), 0, 0));
    const reused = Buffer.of(1)
    for (const id of [2, 3]) writer.put(JOINED, id, reused)
    // A reference to further bytes would leave a gap in the stream.
    writer.put(2, 2, reused)
    writer.put(1, 2)
    writer.discard(2)
    await until('the last message arrives', () => received.lines.at(-1) === '1 2 ')
    assert.deepEqual(received.lines.slice(-3), ['1 1 ', '0 3 01', '1 2 '])
  })
})
