/** Input for run.test.ts. Two of these tests time out on purpose. */
import { setTimeout as sleep } from 'node:timers/promises'

describe('timeouts', () => {
  it('uses the default', () => new Promise(() => {}))
  it('sets a shorter timeout', () => new Promise(() => {})).timeout(10)
  it('sets a longer timeout', () => sleep(200)).timeout(60_000)
})
