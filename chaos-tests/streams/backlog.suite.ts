/** Random programs on a backlog, compared with brute force. */

import { seeds } from '../../base/testing/test-run.ts'
import { playBacklog } from './backlog/play.ts'

describe('random programs on a backlog, with live traffic, kills and skewed partitions', () => {
  for (const seed of seeds(20, 1)) {
    it(`equal brute force with seed ${seed}`, () => playBacklog(seed))
  }
})
