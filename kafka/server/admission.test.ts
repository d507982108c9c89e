import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds } from '../../base/testing/test-run.ts'
import type { ApiSchema } from '../../base/wire/api-schema.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { produce } from '../api/00-produce.ts'
import { AdmissionQueue, type Claim, SHARE_BYTES, THREAD_BYTES } from './admission.ts'
import type { ServerOptions } from './options.ts'
import { Fixture, frame } from './testing/fixture.ts'

const BUDGET_BYTES = 2 * THREAD_BYTES
/** Each has a lane of its own. */
const SIZES = [20_000, 100_000, 900_000, 5_000_000]
const sum = (values: number[]) => values.reduce((a, b) => a + b, 0)

/** The same rules on one list, without counters. */
class Model {
  requests: { size: number; credit: number; state: Claim['state']; claim: Claim }[] = []
  work: number[] = []

  tryToGrant(request: Model['requests'][number]): void {
    const lane = this.requests.filter(({ size }) => size === request.size)
    if (lane.find(({ state }) => state === 'waiting') !== request) return
    const own = sum([
      ...lane.map(({ credit }) => credit),
      ...this.work.filter((size) => size === request.size),
    ])
    const all = sum([...this.requests.map(({ credit }) => credit), ...this.work])
    if (own >= SHARE_BYTES && all >= BUDGET_BYTES) return
    Object.assign(request, { state: 'reading', credit: request.size })
  }

  ask(claim: Claim): void {
    this.requests = this.requests.filter((one) => one.claim !== claim)
    this.requests.push({ size: claim.sizeBytes, credit: 0, state: 'waiting', claim })
    this.tryToGrant(this.requests.at(-1)!)
  }

  startTurn(isExhausted: boolean): void {
    this.work = []
    for (const one of this.requests) {
      if (one.state === 'reading' && !isExhausted)
        Object.assign(one, { state: 'lapsed', credit: 0 })
    }
    for (const one of this.requests.toSorted((a, b) => a.size - b.size)) this.tryToGrant(one)
  }
}

/** A server whose clients' sockets deliver what it asks for, one turn at a time. */
async function served(options: Partial<ServerOptions> = {}) {
  const fixture = new Fixture(options)
  await fixture.start()
  const rules = { compressionType: 'producer', maxMessageBytes: 1e7 }
  const partition = Object.assign(fixture.data.add('t', 1).partitions[0]!, { rules })
  const soon: (() => void)[] = []
  fixture.clock.soon = (run) => void soon.push(run)
  const sockets: (() => void)[] = []
  const send = (bytes: Buffer, bytesPerTurn = Infinity) => {
    const { connection } = fixture.client()
    let at = 0
    sockets.push(() => {
      const end = Math.min(bytes.length, at + bytesPerTurn)
      while (at < end && !connection.isPaused && !connection.isDestroyed) {
        const part = bytes.subarray(at, Math.min(end, at + 16_384))
        at += part.length
        connection.send(part)
      }
    })
    return connection
  }
  const turns = (count: number) => {
    for (let i = 0; i < count; i++) {
      for (const read of sockets) read()
      for (const run of soon.splice(0)) run()
    }
  }
  const { batches } = partition
  return { ...fixture, memory: fixture.server.memory, partition, batches, send, turns }
}

function requestOf(sizeBytes: number, compression: 'none' | 'gzip' = 'none'): Buffer {
  const value = new SimRandom(1).bytes(sizeBytes)
  const records = encodeBatch([{ timestampMs: 1, key: null, value }], { compression })
  const topicData = [{ name: 't', partitionData: [{ index: 0, records }] }]
  const request = { transactionalId: null, acks: -1, timeoutMs: 1000, topicData }
  return frame(produce as unknown as ApiSchema, 9, 0, request)
}

describe('kafka/server/admission', () => {
  it('grants what a model grants, and finally everything', () => {
    for (const seed of seeds(30)) {
      const random = new SimRandom(seed)
      const [model, memory, soon] = [
        new Model(),
        { isExhausted: false, wait() {} },
        [] as (() => void)[],
      ]
      const clock = { soon: (run: () => void) => void soon.push(run), monotonicMs: () => 0 }
      const queue = new AdmissionQueue({
        clock,
        memory,
        budgetBytes: () => BUDGET_BYTES,
        onGranted() {},
      })
      const endTurn = () => {
        if (soon.length > 0) model.startTurn(memory.isExhausted)
        soon.pop()?.()
      }
      const advance = (request: Model['requests'][number]) => {
        const { claim, size, state } = request
        if (state === 'received' || random.chance(0.05)) {
          queue.release(claim)
          queue.onWork(claim.applicant, size, size)
          model.requests.splice(model.requests.indexOf(request), 1)
          model.work.push(size)
        } else if (state === 'lapsed' && memory.isExhausted) {
          queue.mayRead(claim)
          model.ask(claim)
        } else if (queue.mayRead(claim)) {
          queue.onReceived(claim)
          const credit = memory.isExhausted ? size : Math.min(size, THREAD_BYTES)
          Object.assign(request, { state: 'received', credit })
        }
      }
      for (let step = 0; step < 300 || model.requests.length > 0; step++) {
        const admitted = model.requests.filter(({ state }) => state !== 'waiting')
        if (random.chance(0.03)) memory.isExhausted = !memory.isExhausted
        if (step < 300 && random.chance(0.3)) {
          const size = random.pick(SIZES)
          model.ask(queue.claim({ isNew: false, onAdmitted() {} }, size, size))
        } else if (admitted.length > 0 && random.chance(0.8)) {
          advance(random.pick(random.chance(0.8) ? admitted : model.requests))
        } else endTurn()
        for (const { claim, state } of model.requests)
          assert.equal(claim.state, state, `seed ${seed}`)
        assert.ok(step < 5000, `seed ${seed}: a request waits forever`)
      }
    }
  })

  it('leaves a flood in its sockets while the workers are busy, and admits others', async () => {
    const { send, turns, jobs, memory, batches, server, clock } = await served({ idleMs: 1000 })
    const request = requestOf(400_000, 'gzip')
    for (let i = 0; i < 50; i++) send(request)
    turns(10)
    assert.ok(memory.usedBytes < 2 * BUDGET_BYTES, `${memory.usedBytes} bytes`)
    for (const sizeBytes of [10, 50_000, 900_000]) send(requestOf(sizeBytes))
    turns(1)
    assert.equal(batches.length, 3)
    clock.advance(100_000)
    for (; jobs.length > 0; turns(2)) jobs.shift()!()
    assert.deepEqual([batches.length, memory.requestBytes], [53, 0])
    assert.equal(server.probe.admissionSeconds.sum, 44 * 100)
  })

  for (const [kind, sentBytes, bytesPerTurn] of [
    ['stalled senders', 100_000, Infinity],
    ['slow senders', Infinity, 1000],
    ['requests that await their replicas', Infinity, Infinity],
  ] as const) {
    it(`keeps nobody waiting for ${kind}`, async () => {
      const { send, turns, batches } = await served()
      const request = requestOf(400_000)
      for (let i = 0; i < 30; i++) send(request.subarray(0, sentBytes), bytesPerTurn)
      turns(10)
      const before = batches.length
      send(request)
      turns(1)
      assert.equal(batches.length, before + 1)
    })
  }

  it('starves neither those that need credit nor those that need a turn', () => {
    for (const size of SIZES) {
      const soon: (() => void)[] = []
      const clock = { soon: (run: () => void) => void soon.push(run), monotonicMs: () => 0 }
      const memory = { isExhausted: false, wait() {} }
      const queue = new AdmissionQueue({
        clock,
        memory,
        budgetBytes: () => BUDGET_BYTES,
        onGranted() {},
      })
      const clients = Array.from({ length: 10 }, (_, at) => ({
        isNew: false,
        count: 0,
        claim: undefined as Claim | undefined,
        onAdmitted() {
          for (; ; this.count++) {
            if (at % 2 === 1) {
              this.claim ??= queue.claim(this, size, size)
              if (!queue.mayRead(this.claim)) return
              queue.onReceived(this.claim)
            }
            if (!queue.mayWork(this, size)) return
            queue.onWork(this, size, size)
            queue.release(this.claim)
            this.claim = undefined
          }
        },
      }))
      for (const client of clients) client.onAdmitted()
      for (let turn = 0; turn < 100; turn++) soon.pop()!()
      assert.ok(
        clients.every(({ count }) => count >= 2),
        `${size} bytes`,
      )
    }
  })

  it('lets credit lapse as soon as memory is available again', async () => {
    const { send, turns, batches, memory } = await served()
    const request = requestOf(900_000)
    memory.take(memory.budgetBytes)
    for (let i = 0; i < 3; i++) send(request.subarray(0, 100))
    send(request)
    turns(5)
    assert.equal(batches.length, 0)
    memory.release(memory.budgetBytes)
    turns(5)
    assert.equal(batches.length, 1)
  })

  it("does not let a connection's first request wait behind a batch job of any cost", async () => {
    for (const jobBytes of [200_000, 900_000]) {
      const { send, turns, batches, partition, clock } = await served()
      const job = Buffer.concat(Array(4).fill(requestOf(jobBytes)))
      const connections = Array.from({ length: 30 }, () => send(job))
      for (let turn = 0; batches.length < 2 * connections.length; turn++) {
        assert.ok(turn < 1000, 'the job makes no progress')
        turns(1)
        partition.commit()
        clock.endTurn()
      }
      for (const sizeBytes of [20_000, 100_000]) send(requestOf(sizeBytes + 1000))
      turns(1)
      const isNew = ({ length }: Uint8Array) => length % 20_000 >= 1000
      assert.equal(batches.filter(isNew).length, 2, `${jobBytes} bytes`)
    }
  })

  it('frees the requests of a drained connection, and reads its stream to the end', async () => {
    const requests = [10, 150_000].flatMap((size) => [requestOf(size), requestOf(size, 'gzip')])
    for (const seed of seeds(10)) {
      const random = new SimRandom(seed)
      const { send, turns, jobs, memory, server, clock, partition } = await served()
      const connections = Array.from({ length: 10 }, () => {
        const bytes = Buffer.concat(Array.from({ length: 8 }, () => random.pick(requests)))
        return send(bytes, random.pick([20_000, Infinity]))
      })
      const advance = async (count: number) => {
        for (let turn = 0; turn < count; turn++) {
          turns(1)
          if (random.chance(0.5)) jobs.shift()?.()
          partition.commit()
          clock.endTurn()
          await Promise.resolve()
        }
      }
      await advance(1 + random.below(10))
      const closed = server.close()
      await advance(200)
      assert.equal(memory.requestBytes, 0, `seed ${seed}`)
      for (const one of connections) assert.ok(one.isEnded && !one.isPaused, `seed ${seed}`)
      for (const one of connections) one.finish()
      await closed
    }
  })

  it('bounds its memory and keeps room for responses, however the clients send', async () => {
    const requests = [10, 20_000, 150_000].flatMap((size) => [
      requestOf(size),
      requestOf(size, 'gzip'),
    ])
    for (const seed of seeds(6)) {
      const random = new SimRandom(seed)
      const { send, turns, jobs, memory, batches } = await served({ memoryBytes: 500_000 })
      for (let i = 0; i < 25; i++) {
        const bytes = Buffer.concat([random.pick(requests), random.pick(requests)])
        send(bytes, random.pick([3000, 20_000, Infinity]))
      }
      const leaving = send(requests.at(-1)!.subarray(0, -1))
      const leavesAt = random.below(20)
      for (let turn = 0; batches.length < 50 || turn <= leavesAt; turn++) {
        turns(1)
        if (turn === leavesAt) leaving.finish()
        if (random.chance(0.5)) jobs.splice(random.below(jobs.length || 1), 1)[0]?.()
        assert.ok(memory.usedBytes < 2_000_000, `seed ${seed}: ${memory.usedBytes} bytes`)
        assert.ok(memory.canHoldResponse(10_000) && turn < 5000, `seed ${seed}, turn ${turn}`)
      }
      assert.equal(memory.requestBytes, 0)
    }
  })
})
