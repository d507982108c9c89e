import { seeds } from '../testing/test-run.ts'
import { compareRandomCases } from './testing/random-acls.ts'

describe('base/security/authorizer, at length', () => {
  for (const seed of seeds(5, 1)) {
    it(`matches a linear scan of all ACLs in 100,000 random cases, seed ${seed}`, () => {
      compareRandomCases(seed, 100_000)
    })
  }
})
