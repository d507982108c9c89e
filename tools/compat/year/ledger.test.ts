import assert from 'node:assert/strict'
import { Ledger } from './ledger.ts'

const logOf = (ids: number[]) => ids.map((id, offset) => ({ partition: 'orders 0', offset, id }))
const kindsOf = (ledger: Ledger) => ledger.takeProblems().map(({ kind }) => kind)

/** Returns a ledger in which calls 0 and 1 overlap, call 2 follows, and all are acknowledged. */
function acknowledged(client: ConstructorParameters<typeof Ledger>[0]): Ledger {
  const ledger = new Ledger(client)
  for (const id of [...ledger.send(1), ...ledger.send(1)]) ledger.settle(id)
  ledger.settle(ledger.send(1)[0]!)
  return ledger
}

describe('tools/compat/year/ledger', () => {
  const exact = {}
  const racing = { racesCalls: true }
  for (const [name, client, stored, kinds] of [
    ['accepts a whole log', exact, [0, 1, 2], []],
    ['finds a record stored in place of another', exact, [0, 0, 2], ['repeated', 'lost']],
    ['finds a record that was overtaken', exact, [1, 0, 2], ['reordered']],
    ['lets overlapping calls race where the client does', racing, [1, 0, 2], []],
    ['lets no call overtake an acknowledged one', racing, [0, 2, 1], ['reordered']],
  ] as const) {
    it(name, () => {
      const ledger = acknowledged(client)
      ledger.checkStored(logOf([...stored]))
      assert.deepEqual(kindsOf(ledger), kinds)
      ledger.checkStored(logOf([...stored]))
      assert.deepEqual(kindsOf(ledger), [], 'a problem is reported once')
    })
  }

  it('finds a retained record that the consumer has skipped', () => {
    const ledger = new Ledger(exact)
    for (const offset of [5, 7]) ledger.read('orders 0', offset)
    ledger.checkRead('orders 0', 5, 8)
    assert.deepEqual(ledger.takeProblems(), [{ kind: 'skipped', detail: 'orders 0 6' }])
  })
})
