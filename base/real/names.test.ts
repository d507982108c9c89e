import assert from 'node:assert/strict'
import { SimClock } from '../sim/clock.ts'
import { Scheduler } from '../sim/scheduler.ts'
import {
  type Directory,
  type LookupAddress,
  Names,
  SearchingDirectory,
  wholeNames,
} from './names.ts'

const FIRST: LookupAddress[] = [{ address: '10.0.0.1', family: 4 }]
const SECOND: LookupAddress[] = [{ address: '10.0.0.2', family: 4 }]

/** A resolver that responds when the test tells it to. */
class Slow implements Directory {
  readonly questions: string[] = []
  answer: (addresses: LookupAddress[]) => void = () => assert.fail('nobody has asked')
  fail: (code: string) => void = () => assert.fail('nobody has asked')

  lookup(host: string): Promise<LookupAddress[]> {
    this.questions.push(host)
    return new Promise((resolve, reject) => {
      this.answer = resolve
      this.fail = (code) => reject(Object.assign(new Error(code), { code }))
    })
  }
}

const unasked: Directory = { lookup: () => assert.fail('the system has answered') }
const mute: Directory = { lookup: () => Promise.reject(new Error('ETIMEOUT')) }

/** Returns resolvers that hang until the test lets them respond, on virtual time. */
function stage() {
  const [scheduler, system, server] = [new Scheduler(), new Slow(), new Slow()]
  const names = new Names(system, server, new SimClock(scheduler))
  const learn = (addresses: LookupAddress[]) => {
    const found = names.lookup('a')
    system.answer(addresses)
    return found
  }
  return { scheduler, system, server, names, learn }
}

describe('base/real/names', () => {
  it('resolves localhost, and passes IP addresses through', async () => {
    const names = new Names()
    const found = await names.lookup('localhost')
    assert.ok(
      found.some(({ address }) => address === '127.0.0.1' || address === '::1'),
      JSON.stringify(found),
    )
    assert.deepEqual(await names.lookup('::1'), [{ address: '::1', family: 6 }])
  })

  it('shares one system lookup among concurrent callers', async () => {
    const system = new Slow()
    const names = new Names(system, unasked)
    const responses = Promise.all([names.lookup('a'), names.lookup('a')])
    system.answer(FIRST)
    assert.deepEqual(await responses, [FIRST, FIRST])
    assert.deepEqual(system.questions, ['a'])
  })

  it('queries a DNS server, once at a time, while the system resolver is slow', async () => {
    const { scheduler, system, server, names } = stage()
    const first = names.lookup('a')
    await scheduler.runFor(1000)
    server.fail('ETIMEOUT')
    await scheduler.runFor(1000)
    const all = Promise.all([first, names.lookup('a'), names.lookup('a')])
    server.answer(SECOND)
    assert.deepEqual(await all, [SECOND, SECOND, SECOND])
    assert.deepEqual([system.questions.length, server.questions.length], [1, 2])
  })

  it('gives a client the present address, or the known one if no resolver responds', async () => {
    const { scheduler, system, server, names, learn } = stage()
    await learn(FIRST)
    assert.deepEqual(await learn(SECOND), SECOND)
    assert.deepEqual(await scheduler.complete(names.lookup('a'), 900), SECOND)
    assert.deepEqual(await names.lookup('a'), SECOND)
    system.fail('EAI_AGAIN')
    server.fail('ETIMEOUT')
    await scheduler.runFor(1)
    assert.deepEqual(await scheduler.complete(names.lookup('a'), 900), SECOND)
  })

  it('never delays the known address of a peer, and follows its changes', async () => {
    const { scheduler, system, names, learn } = stage()
    await learn(FIRST)
    assert.deepEqual(await names.lookupPeer('a'), FIRST)
    system.answer(SECOND)
    await scheduler.runFor(1)
    assert.deepEqual(await names.lookupPeer('a'), SECOND)
    system.fail('ENOTFOUND')
    await scheduler.runFor(1)
    const gone = names.lookupPeer('a')
    system.fail('ENOTFOUND')
    await assert.rejects(gone, { code: 'ENOTFOUND' })
  })

  it("fails a new peer's slow lookup in time, and keeps its result", async () => {
    const { scheduler, system, names } = stage()
    const ofClient = names.lookup('a')
    await assert.rejects(scheduler.complete(names.lookupPeer('a'), 900), { code: 'EAI_AGAIN' })
    await scheduler.runFor(5000)
    system.answer(FIRST)
    assert.deepEqual(await ofClient, FIRST)
    assert.deepEqual(await names.lookupPeer('a'), FIRST)
  })

  it('applies the system search list when it queries a DNS server', async () => {
    const pod = 'search shop.svc.cluster.local svc.cluster.local\noptions ndots:5 timeout:1\n'
    assert.deepEqual(wholeNames('node-1.nodes.shop.svc', pod), [
      'node-1.nodes.shop.svc.shop.svc.cluster.local',
      'node-1.nodes.shop.svc.svc.cluster.local',
      'node-1.nodes.shop.svc',
    ])
    const office = '# by dhcp\ndomain old.org\nsearch example.org\nnameserver 192.0.2.1\n'
    assert.deepEqual(wholeNames('node1', office), ['node1.example.org', 'node1'])
    assert.deepEqual(wholeNames('a.b', office), ['a.b', 'a.b.example.org'])
    assert.deepEqual(wholeNames('a.b.', office), ['a.b.'])
    assert.deepEqual(wholeNames('node1', ''), ['node1'])
    const asked: string[] = []
    const server = new SearchingDirectory(
      async (name) => {
        asked.push(name)
        if (name === 'node1') return FIRST
        throw Object.assign(new Error(name), { code: 'ENOTFOUND' })
      },
      () => office,
    )
    assert.deepEqual(await server.lookup('node1'), FIRST)
    assert.deepEqual(asked, ['node1.example.org', 'node1'])
    await assert.rejects(server.lookup('node2'), { code: 'ENOTFOUND' })
  })

  it('reports the error of the system resolver for an unknown name', async () => {
    const system = new Slow()
    const names = new Names(system, mute)
    for (const code of ['ENOTFOUND', 'EAI_AGAIN']) {
      const answer = names.lookup('a')
      system.fail(code)
      await assert.rejects(answer, { code })
    }
  })
})
