import assert from 'node:assert/strict'
import {
  addressCounts,
  anyList,
  atLeast,
  between,
  countsByAddress,
  hostAndPort,
  httpUrl,
  listOf,
  oneOf,
  oneOfAnyCase,
  parseValue,
  shareOffsetReset,
  throttledReplicas,
} from './validators.ts'

const parsedOf = (type: Parameters<typeof parseValue>[1], text: string) => {
  const parsed = parseValue('x', type, text)
  return 'value' in parsed ? parsed.value : parsed.complaint
}

describe('kafka/config/validators', () => {
  it('parses each type, or reports an error', () => {
    assert.equal(parsedOf('BOOLEAN', ' True '), true)
    assert.match(String(parsedOf('BOOLEAN', 'yes')), /yes .* x: .*true or false/)
    assert.equal(parsedOf('INT', '2147483647'), 2147483647)
    assert.equal(
      parsedOf('INT', '2147483648'),
      'Invalid value 2147483648 for configuration x: Not a number of type INT',
    )
    assert.equal(parsedOf('SHORT', '-32768'), -32768)
    assert.match(String(parsedOf('SHORT', '40000')), /type SHORT/)
    assert.equal(parsedOf('LONG', '9223372036854775807'), 2n ** 63n - 1n)
    assert.match(String(parsedOf('LONG', '9223372036854775808')), /type LONG/)
    assert.match(String(parsedOf('LONG', '1.5')), /type LONG/)
    assert.equal(parsedOf('DOUBLE', '1.7976931348623157E308'), Number.MAX_VALUE)
    assert.match(String(parsedOf('DOUBLE', 'NaN')), /type DOUBLE/)
    assert.deepEqual(parsedOf('LIST', ' a , b,c '), ['a', 'b', 'c'])
    assert.deepEqual(parsedOf('LIST', ''), [])
  })

  it('keeps numbers within their bounds', () => {
    const one = between(1, 9, -1)
    assert.equal(one.describe(), '[1,...,9] or -1')
    assert.equal(one.check('x', -1), undefined)
    assert.equal(one.check('x', 9), undefined)
    assert.match(one.check('x', 0)!, /between 1 and 9, or -1/)
    assert.match(atLeast(1).check('x', 0)!, /at least 1/)
    assert.match(between(0, 1).check('x', 1.5)!, /no more than 1/)
    assert.equal(atLeast(0).check('x', 2n ** 63n - 1n), undefined)
    assert.match(atLeast(0).check('x', null)!, /non-null/)
  })

  it('accepts only the listed words', () => {
    assert.match(oneOf('a', 'b').check('x', 'A')!, /one of: a, b/)
    assert.equal(oneOfAnyCase('A').check('x', 'a'), undefined)
    assert.match(oneOfAnyCase('A').check('x', 'b')!, /insensitive\): A/)
  })

  it('rejects lists that are null or empty, or have duplicate or unknown elements', () => {
    const policy = listOf(['compact', 'delete'], 'null', 'duplicates')
    assert.equal(policy.check('x', ['compact', 'delete']), undefined)
    assert.match(policy.check('x', ['other'])!, /one of: compact, delete/)
    assert.equal(policy.check('x', null), 'Configuration x must not be null.')
    assert.match(policy.check('x', ['delete', 'delete'])!, /duplicate/)
    assert.equal(policy.check('x', []), undefined)
    assert.match(anyList('empty').check('x', [])!, /must not be empty/)
    assert.match(anyList('null').check('x', ['a', ''])!, /empty values/)
  })

  it('validates settings that have their own syntax', () => {
    assert.equal(throttledReplicas.check('x', ['*']), undefined)
    assert.equal(throttledReplicas.check('x', ['0:1', '1:2']), undefined)
    assert.match(throttledReplicas.check('x', ['0:1:2'])!, /partition:broker/)
    for (const good of ['earliest', 'latest', 'by_duration:P1D', 'by_duration:PT1H30M']) {
      assert.equal(shareOffsetReset.check('x', good), undefined)
    }
    for (const bad of ['', 'none', 'by_duration:', 'by_duration:P', 'by_duration:P-1D']) {
      assert.notEqual(shareOffsetReset.check('x', bad), undefined, bad)
    }
    for (const bad of ['10.0.0.1', '10.0.0.1:-1', '::1:5:x', '10.0.0.1:1;']) {
      assert.notEqual(addressCounts.check('x', bad), undefined, bad)
    }
    const counts = countsByAddress('10.0.0.1:5, [0:0::1]:7 ,localhost:3,nonsense')
    assert.deepEqual([...counts], Object.entries({ '10.0.0.1': 5, '::1': 7 }))
    for (const good of ['', '127.0.0.1:9644', ':0', '[::1]:80', 'localhost:65535']) {
      assert.equal(hostAndPort.check('x', good), undefined, good)
    }
    for (const bad of ['9644', 'a:b', 'a:70000', 'http://a:1']) {
      assert.notEqual(hostAndPort.check('x', bad), undefined, bad)
    }
  })

  it('explains why a URL with a percent sign in its password is rejected', () => {
    assert.match(String(httpUrl.check('endpoint', 'http://u:50%off@otel')), /percent-encoded/)
    assert.equal(httpUrl.check('endpoint', 'http://u:50%25off@otel'), undefined)
  })
})
