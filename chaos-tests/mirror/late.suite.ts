/** An application that is still running must keep `promote` and `back` from reporting success. */
import assert from 'node:assert/strict'
import { alterMirror } from '../../base/wire/messages/mirror.ts'
import { back } from '../../cli/mirror/back.ts'
import type { BackOptions } from '../../cli/mirror/back-plan.ts'
import { expectStatus, withSides } from '../../cli/mirror/sides.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { assertSame, HURRY, Party, textRecords } from './party.ts'

const properties = { 'offsets.topic.num.partitions': '2' }

describe('chaos-tests/mirror: applications that are stopped too late', function () {
  this.timeout(180_000)
  let groups: ServerGroup[] = []
  let source: Party
  let here: Party

  /** Runs `back`, and calls `change` once the command has found this cluster quiet. */
  async function backDuring(change: () => Promise<unknown>): Promise<void> {
    const status = await expectStatus(here.requests)
    const options: BackOptions = {
      bootstrap: here.bootstrap,
      output: 'text',
      timeout: '30000',
      yes: true,
      quietFor: '300ms',
      wait: '60s',
      exclude: ['local'],
    }
    let changed: Promise<unknown> | undefined
    await withSides(here.cluster, status.source, options, (sides) => {
      const send: AdminRequests['send'] = async (request) => {
        if (request.api.key === alterMirror.key) changed ??= change()
        await changed
        return sides.here.requests.send(request)
      }
      const requests = { ...sides.here.requests, send }
      return back({ ...sides, here: { ...sides.here, requests } }, status, 'text', options)
    })
  }

  before(async () => {
    const start = () => ServerGroup.start({ peer: 'odradek', count: 1, properties })
    groups = await Promise.all([start(), start()])
    source = new Party(groups[0]!.bootstrap)
    here = new Party(groups[1]!.bootstrap)
    for (const topic of ['orders', 'forgotten']) {
      await source.create(topic)
      await source.send(topic, textRecords(10))
    }
    await here.must('mirror', 'create', source.bootstrap, '--yes')
    await here.must('mirror', 'promote', ...HURRY, '--topics', 'forgotten')
  })

  after(async () => {
    await Promise.all([source, here].map((party) => party?.cluster.close()))
    await Promise.all(groups.map((group) => group.remove()))
  })

  it('fails a repeated promotion if the source has records that the copy lacks', async () => {
    await source.send('forgotten', textRecords(2))
    await here.must('mirror', 'promote', ...HURRY, '--topics', 'orders')
    const { code, output } = await here.run('mirror', 'promote', ...HURRY)
    await here.must('topic', 'delete', 'forgotten', '--yes')
    assert.deepEqual([code, /forgotten-0: .* offsets 10-11/.test(output)], [7, true], output)
  })

  const changes: [string, RegExp, () => Promise<unknown>, string][] = [
    ['a record', /written to orders-0/, () => here.send('orders', textRecords(1)), 'orders'],
    ['a new group', /offsets: billing/, () => here.commit('billing', 'orders', [3]), 'orders'],
    ['a position', /offsets: billing/, () => here.commit('billing', 'orders', [7]), 'orders'],
    [
      'a topic',
      /created: newer/,
      () => here.create('newer').then(() => here.send('newer', textRecords(3))),
      'newer',
    ],
  ]
  for (const [name, message, change, topic] of changes) {
    it(`fails the way back after ${name}, which the next run moves`, async () => {
      await assert.rejects(backDuring(change), message)
      await here.must('mirror', 'back', ...HURRY)
      await assertSame(source, here, [topic], true)
    })
  }

  it('names a group that a repeated run does not rewind', async () => {
    await here.commit('billing', 'orders', [1])
    assert.match(await here.must('mirror', 'back', ...HURRY), /later positions .*: billing/)
  })

  it('ends with a recreated topic that it has left behind, and with a remedy', async () => {
    await here.must('topic', 'delete', 'newer', '--yes')
    await here.create('newer')
    await here.send('newer', textRecords(5))
    const ending = /^not moved back: newer\. .*delete the topics there.*\nthen start/m
    assert.match(await here.must('mirror', 'back', ...HURRY), ending)
    await source.must('topic', 'delete', 'newer', '--yes')
    assert.doesNotMatch(await here.must('mirror', 'back', ...HURRY), ending)
    await assertSame(source, here, ['newer'], true)
  })

  it('ignores a new topic that is excluded', () => backDuring(() => here.create('local')))
})
