/** The interface for random numbers, which are reproducible in simulation. */

export interface Random {
  /** Uniform in 0 .. 2^32 - 1. */
  uint32(): number
  /** Uniform in 0 .. bound - 1; 1 <= bound <= 2^32. */
  below(bound: number): number
  /** Uniform in [0, 1). */
  unit(): number
  /** Returns `length` random bytes, which are cryptographically secure in production. */
  bytes(length: number): Buffer
  /** Returns an independent stream. Drawing from it does not affect other streams. */
  split(name: string): Random
}
