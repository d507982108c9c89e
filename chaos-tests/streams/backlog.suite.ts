/** Random programs on a backlog, compared with brute force. BACKLOG_SEEDS=100-199 runs others. */
import { playBacklog } from './backlog/play.ts'

const [first = 1, last = first] = (process.env['BACKLOG_SEEDS'] ?? '1-20').split('-').map(Number)

describe('random programs on a backlog, with live traffic, kills and skewed partitions', () => {
  for (let seed = first; seed <= last; seed++) {
    it(`equal brute force with seed ${seed}`, () => playBacklog(seed))
  }
})
