import assert from 'node:assert/strict'
import { SimWorld } from '../../../base/sim/world.ts'
import { Identity } from './identity.ts'

describe('libraries/streams/identity', () => {
  const share = [{ topic: 'orders', partition: 1 }]
  let world: SimWorld

  beforeEach(() => {
    world = new SimWorld('identity')
  })

  const take = (host = 'one') => {
    const { disk, random } = world.host('machine').world
    return new Identity({ disk, random, root: '/state', app: 'shop', host })
  }
  const keep = (identity: Identity) => world.complete(identity.keep(share), 1000)
  const release = (identity: Identity) => world.complete(identity.release(), 1000)

  it('is the same after a restart, and remembers its assignment', async () => {
    const first = take()
    assert.deepEqual(first.had, [])
    await keep(first)
    await release(first)
    const again = take()
    assert.equal(again.id, first.id)
    assert.deepEqual(again.had, share)
    await keep(again)
    world.host('machine').kill()
    assert.equal(take().id, first.id)
  })

  it('differs for each process on a machine, and on a copy of its disk', async () => {
    const first = take()
    await keep(first)
    const second = take()
    assert.notEqual(second.id, first.id)
    assert.deepEqual(second.had, [])
    await release(first)
    const copy = take('two')
    assert.notEqual(copy.id, first.id)
    assert.deepEqual(copy.had, share)
  })

  it('is new when its file is corrupt or cannot be written', async () => {
    const first = take()
    await keep(first)
    await release(first)
    const { disk } = world.host('machine')
    const path = '/state/shop/processes/1.json'
    for (const text of ['{', 'null', '{"id":"../x","share":[]}', '{"id":7}']) {
      await world.complete(disk.replaceFile(path, Buffer.from(text)), 1000)
      const next = take()
      assert.match(next.id, /^[0-9a-f]{16}$/)
      assert.notEqual(next.id, first.id)
      await release(next)
    }
    disk.fault = () => 'EROFS'
    const homeless = take()
    assert.match(homeless.id, /^[0-9a-f]{16}$/)
    await keep(homeless)
    await release(homeless)
  })
})
