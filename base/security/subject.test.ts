import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { DerError } from './der.ts'
import { principalRules } from './principal-rules.ts'
import { subjectOf } from './subject.ts'

/**
 * OpenSSL certificates, each with the result of Java 17's `getSubjectX500Principal().getName()`.
 */
const SUBJECTS = JSON.parse(
  readFileSync(new URL('testdata/subjects.json', import.meta.url), 'utf8'),
) as { subject: string; certificate: string }[]

describe('base/security/subject', () => {
  it('formats certificate subjects as Java does', () => {
    for (const { subject, certificate } of SUBJECTS) {
      assert.equal(subjectOf(Buffer.from(certificate, 'base64')), subject)
    }
  })

  it('rejects a truncated certificate', () => {
    const bytes = Buffer.from(SUBJECTS[0]!.certificate, 'base64')
    for (let at = 0; at < bytes.length; at++) {
      assert.throws(() => subjectOf(bytes.subarray(0, at)), DerError)
    }
  })
})

describe('base/security/principal-rules', () => {
  const subject = 'CN=Alice-1,OU=Payments,O=A\\, B,C=DE'
  const called = (rules: string, name = subject) => principalRules(rules)(name)

  it('applies the first rule that matches the whole name', () => {
    assert.equal(called('DEFAULT'), subject)
    assert.equal(called(''), subject)
    assert.equal(called('RULE:^CN=(.*?),.*$/$1/'), 'Alice-1')
    assert.equal(called('RULE:^CN=(.*?),OU=(.*?),.*$/$1@$2/L'), 'alice-1@payments')
    assert.equal(called('RULE:CN=(.*?),.*/$1/U, DEFAULT'), 'ALICE-1')
    assert.equal(
      called('RULE:^CN=(Bob),.*$/$1/,RULE:^.*OU=(.*?),.*$/ou-$1/,DEFAULT'),
      'ou-Payments',
    )
    assert.equal(called('RULE:CN=Alice/x/,DEFAULT'), subject, 'a part is not the whole')
    assert.equal(called('RULE:.*O=(A\\\\, B).*/$1/'), 'A\\, B')
    assert.equal(called('RULE:^CN=(.*?),.*$/$1$7/'), 'Alice-1$7')
  })

  // The expected names are the results of Java 17.
  it("follows Java's regular expressions and replacements", () => {
    for (const [rule, expected] of [
      ['^CN=(?<n>[^,]+),.*$/$\x7bn}', 'Alice-1'],
      ['(?i)^cn=([a-z]+).*/$1', 'Alice'],
      ['\\ACN=(\\p{Alpha}+)\\Q-1,\\E.*\\z/$1', 'Alice'],
      ['CN=([^],]+),.*/$1', 'Alice-1'],
      ['(.)(.)(.)(.)(.)(.)(.)(.)(.)(.).*/$10$11', '1C1'],
      ['.*/app', 'appapp'],
      ['CN=(.*?)/$1', 'Alice-1,OU=Payments,O=A\\, B,C=DE'],
    ]) {
      assert.equal(called(`RULE:${rule}/`), expected, rule)
    }
    assert.equal(called('RULE:CN=a\\sb/x/', 'CN=a\u00a0b'), undefined)
    assert.equal(called('RULE:(?i)CN=\u00e4/x/', 'CN=\u00c4'), undefined)
  })

  it('rejects a rule that would behave differently from Java', () => {
    const patterns = [
      'a*+',
      '(?>a)',
      '[a-z&&[^b]]',
      '(?x)a',
      '\\bA',
      '(a)\\1',
      '(a*)*',
      '[a',
      '(?<!.*)',
    ]
    const replacements = ['(a)/$\x7bn}', '(a)/$', 'a/$1', '(a)/$7$8', '(?:(a)|b)+/$1']
    for (const rule of [...patterns.map((pattern) => `${pattern}/x`), ...replacements]) {
      assert.throws(() => principalRules(`RULE:${rule}/`), /invalid rule/, rule)
    }
  })

  it('returns no principal if no rule matches', () => {
    assert.equal(called('RULE:^CN=(Bob),.*$/$1/'), undefined)
  })

  it('rejects an invalid rule', () => {
    for (const rules of ['RULE:x', 'RULE:a/b', 'default', 'DEFAULT;DEFAULT', 'RULE:(/x/']) {
      assert.throws(() => principalRules(rules), /invalid rule/, rules)
    }
  })
})
