/** The interface for random numbers, which are reproducible in simulation. */

export interface Random {
  /** Returns a uniformly distributed integer in [0, 2^32). */
  uint32(): number
  /** Returns a uniformly distributed integer in [0, bound). `bound` must be from 1 to 2^32. */
  below(bound: number): number
  /** Returns a uniformly distributed number in [0, 1). */
  unit(): number
  /** Returns `length` random bytes, which are cryptographically secure in production. */
  bytes(length: number): Buffer
  /** Returns an independent stream. Drawing from it does not affect other streams. */
  split(name: string): Random
}
