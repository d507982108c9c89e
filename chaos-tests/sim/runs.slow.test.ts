/** Tests of the simulation itself. */

import assert from 'node:assert/strict'
import { join } from 'node:path'
import { missedIn, reachedIn } from './observers/coverage-goals.ts'
import { loadBuild } from './runner/builds.ts'
import { describeFailure, planOfSeed } from './runner/run-seed.ts'
import { runPlan } from './runner/sim-run.ts'

const SHORT = { safetyMs: 4000, livenessMs: 1000 }

describe('chaos-tests/sim', () => {
  it('produces identical runs for one seed, and different runs for different seeds', async () => {
    const plan = planOfSeed(6, { ...SHORT, safetyMs: 6000, nodes: 1 })
    const first = await runPlan(plan)
    const second = await runPlan(plan)
    const other = await runPlan(planOfSeed(4, { ...SHORT, nodes: 1 }))
    assert.equal(first.traceHash, second.traceHash)
    assert.notEqual(first.traceHash, other.traceHash)
    assert.ok(first.acknowledged > 50, `${first.acknowledged} records acknowledged`)
  })

  it('reports the faults and code paths that a run did not exercise', async () => {
    const run = await runPlan(planOfSeed(5, { ...SHORT, nodes: 1, faults: ['kill-all'] }))
    const missed = missedIn(reachedIn(run))
    assert.ok(!missed.includes('kill-all') && !missed.includes('a controller fails over'))
    assert.ok(missed.includes('power-loss') && missed.includes('a broker is fenced'))
  })

  it('detects records that are acknowledged before they are durable', async () => {
    const plan = planOfSeed(7, { ...SHORT, nodes: 1, faults: ['power-loss-all'] })
    const topics = plan.topics.map((topic) => {
      return { ...topic, configs: { ...topic.configs, flush: 'none' } }
    })
    const { violations } = await runPlan({ ...plan, topics })
    const found = new Set(violations.map(({ checker }) => checker))
    assert.ok(found.has('ack-not-durable'), [...found].join(', '))
    assert.ok(found.has('inconsistent-offsets') || found.has('unseen'), [...found].join(', '))
  })

  it('runs another build on some of the nodes', async () => {
    const build = await loadBuild(join(import.meta.dirname, '../../'))
    const started: number[] = []
    const start: typeof build.start = (world, settings, onFatal) => {
      started.push(settings.nodeId)
      return build.start(world, settings, onFatal)
    }
    const plan = planOfSeed(18, { safetyMs: 1000, livenessMs: 500, nodes: 3, faults: [] })
    const run = await runPlan({ ...plan, isCoreOnly: false }, { ...build, start })
    assert.equal(describeFailure(run), undefined)
    assert.deepEqual(started, [2])
  })
})
