import { compareRandomCases } from './testing/random-acls.ts'

describe('base/security/authorizer, at length', () => {
  for (let seed = 1; seed <= 5; seed++) {
    it(`matches a linear scan of all ACLs in 100,000 random cases, seed ${seed}`, () => {
      compareRandomCases(seed, 100_000)
    })
  }
})
