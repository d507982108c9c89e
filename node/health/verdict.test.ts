import assert from 'node:assert/strict'
import { CATALOGUE, type Kind, ofKind } from './findings/catalogue.ts'
import { verdictOf } from './verdict.ts'

describe('node/health/verdict', () => {
  it('never calls a cluster healthy that has a critical finding', () => {
    for (const finding of (Object.keys(CATALOGUE) as Kind[]).map(ofKind)) {
      if (finding.severity !== 'critical') continue
      assert.notEqual(verdictOf([finding]).status, 'healthy', finding.kind)
    }
  })

  it('lets no warning outrank a critical finding', () => {
    const all = (Object.keys(CATALOGUE) as Kind[]).map(ofKind)
    const warnings = all.filter(
      (one) => one.severity !== 'critical' && verdictOf([one]).status !== 'degraded',
    )
    for (const finding of all.filter(({ severity }) => severity === 'critical')) {
      assert.deepEqual(verdictOf([...warnings, finding]), verdictOf([finding]), finding.kind)
    }
  })

  it('ignores applications, notes and findings that have ended', () => {
    const ended = { kind: 'disk-filling', severity: 'info' } as const
    const findings = [ofKind('stuck-consumer'), ofKind('uneven-placement'), ended]
    assert.equal(verdictOf(findings).status, 'healthy')
  })

  it('ignores a disk with little free space until it is critical', () => {
    assert.equal(verdictOf([{ kind: 'disk-filling', severity: 'warning' }]).status, 'healthy')
    assert.equal(verdictOf([ofKind('disk-filling')]).status, 'warning')
  })

  it('judges a kind of a later release by its severity', () => {
    const severities = ['critical', 'warning', 'info'] as const
    assert.deepEqual(
      severities.map((severity) => verdictOf([{ kind: 'later', severity }]).status),
      ['degraded', 'warning', 'healthy'],
    )
  })
})
