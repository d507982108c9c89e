/** Simulated worker threads, which finish jobs late and out of order, and sometimes die. */
import type { Clock } from '../../../base/clock.ts'
import type { Random } from '../../../base/random.ts'
import type { Workers } from '../../../base/workers.ts'

const DEATH_PROBABILITY = 0.05

export function simWorkers(clock: Clock, random: Random, delayMsMax: number): Workers {
  return {
    // Some of the simulation's small requests reach this size, and others do not.
    worthBytes: 150,
    run(work, bytes, input, done) {
      clock.after(delayMsMax * random.unit() ** 3, () => {
        done(random.unit() < DEATH_PROBABILITY ? undefined : work.run(bytes, input))
      })
    },
  }
}
