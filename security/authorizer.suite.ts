import { compareRandomCases } from './testing/random-acls.ts'

describe('security/authorizer, at length', () => {
  for (let seed = 1; seed <= 5; seed++) {
    it(`decides 100,000 random cases as a reading of all ACLs does, seed ${seed}`, () => {
      compareRandomCases(seed, 100_000)
    })
  }
})
