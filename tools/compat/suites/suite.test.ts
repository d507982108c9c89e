import assert from 'node:assert/strict'
import { readGoTests } from './franz-go-suite.ts'
import { kafkajsSuite } from './kafkajs-suite.ts'
import { librdkafkaSuite } from './librdkafka-suite.ts'
import { sortOutcomes } from './run-suite.ts'
import { readJunit } from './suite.ts'

describe('parsing suite reports', () => {
  it('parses JUnit XML', () => {
    const report = `<testsuite><testcase classname="a" name="one" time="1"/>
      <testcase classname="a" name="two &lt;x&gt;">
        <failure message="not &quot;3&quot;">at</failure></testcase>
      <testcase name="three"><skipped message="no"/></testcase></testsuite>`
    assert.deepEqual(
      readJunit(report).map(({ name, state }) => [name, state]),
      [
        ['a > one', 'passed'],
        ['a > two <x>', 'failed'],
        ['three', 'skipped'],
      ],
    )
    assert.match(readJunit(report)[1]!.message, /not "3"/)
  })

  it('parses a librdkafka report, and counts unfinished tests as failed', () => {
    const report = `{ "tests": {
      "0001_a": {"name": "0001_a", "state": "PASSED", "extra": "", "report": []},
      "0002_b": {"state": "RUNNING", "extra": ""},
      "0003_c": {"state": "DNS", "extra": ""}, }, "duration": 1 }`
    assert.deepEqual(
      librdkafkaSuite.read(report).map(({ name, state }) => `${name} ${state}`),
      ['0001_a passed', '0002_b failed', '0003_c skipped'],
    )
  })

  it('parses Go test output, with the lines before a failure', () => {
    const report = `=== RUN   TestOne
--- PASS: TestOne (0.01s)
=== RUN   TestTwo
    two_test.go:5: got 3
--- FAIL: TestTwo (1.20s)
    --- SKIP: TestThree/zstd (0.00s)`
    const outcomes = readGoTests(report)
    assert.deepEqual(
      outcomes.map(({ name, state }) => `${name} ${state}`),
      ['TestOne passed', 'TestTwo failed', 'TestThree/zstd skipped'],
    )
    assert.match(outcomes[1]!.message, /got 3/)
  })

  it('separates failures from excluded tests', () => {
    const outcomes = [
      { name: 'a', state: 'failed', message: 'connect ECONNREFUSED 127.0.0.1:9094' },
      { name: 'b', state: 'failed', message: 'expected 1' },
      { name: 'c', state: 'passed', message: '' },
    ] as const
    const { failed, exclusions, passed } = sortOutcomes(kafkajsSuite, outcomes)
    assert.deepEqual([failed.map(({ name }) => name), passed], [['b'], 1])
    assert.deepEqual([...exclusions], [['TLS and SASL listeners', 1]])
  })
})
