import assert from 'node:assert/strict'
import { app, string, topic } from '../app.ts'
import { driver } from '../testing/driver.ts'

const input = topic('input', { key: string, value: string })
const output = topic('output', { key: string, value: string })

describe('libraries/streams/flow/updates', () => {
  for (const order of [
    ['copy', 'filter'],
    ['filter', 'copy'],
    ['filter', 'copy', 'filter'],
    ['copy', 'filter', 'copy'],
  ]) {
    it(`passes every update to its operators in the order ${order.join(', ')}`, async () => {
      const program = app('order', (t) => {
        const updates = t.stream(input).count('count').updates()
        for (const [at, kind] of order.entries()) {
          const branch = kind === 'filter' ? updates.filter(() => true) : updates
          branch.map(() => `${at}`).to(output)
        }
      })
      const d = driver(program, { everyUpdate: true })
      await d.send(input, 'a', 'x')
      assert.deepEqual(
        d.read(output).map(({ value }) => value),
        order.map((_, at) => `${at}`),
      )
    })
  }
})
