/** One short move to another cluster and back. `mirror.slow.test.ts` covers the obstacles. */
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { assertSame, HURRY, Party } from './party.ts'

const properties = {
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'log.retention.ms': '-1',
}

describe('chaos-tests/mirror: a round trip', () => {
  let groups: ServerGroup[] = []
  let parties: Party[] = []
  after(async () => {
    await Promise.all(parties.map((party) => party.cluster.close()))
    await Promise.all(groups.map((group) => group.remove()))
  })

  it('keeps every offset', async () => {
    const start = () => ServerGroup.start({ peer: 'odradek', count: 1, properties })
    groups = await Promise.all([start(), start()])
    parties = groups.map(({ bootstrap }) => new Party(bootstrap))
    const [source, here] = parties as [Party, Party]
    const random = new SimRandom(SEED)
    await source.create('orders', 2)
    await source.generate(random, 'orders', 10)
    await here.must('mirror', 'create', source.bootstrap, '--yes')
    await here.must('mirror', 'promote', ...HURRY)
    await assertSame(source, here, ['orders'])
    await here.generate(random, 'orders', 10)
    await here.must('mirror', 'back', ...HURRY)
    await assertSame(source, here, ['orders'], true)
  })
})
