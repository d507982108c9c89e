/** Checks that committed transactions are visible exactly once, and aborted ones never. */
import {
  type CommittedRead,
  entriesOf,
  type History,
  type Transacted,
  type Violation,
} from './history.ts'

function checkerOf(
  checker: string,
  rule: (reads: readonly CommittedRead[], transactions: readonly Transacted[]) => Iterable<string>,
) {
  return (history: History): Violation[] => {
    const transactions = entriesOf(history, 'transacted')
    const reads = entriesOf(history, 'committed-read')
    const violations: Violation[] = []
    for (const id of new Set(reads.map((read) => read.id))) {
      const ofId = <T extends { id: string }>(all: readonly T[]) =>
        all.filter((one) => one.id === id)
      for (const message of rule(ofId(reads), ofId(transactions))) {
        violations.push({ checker, message: `${id}: ${message}` })
      }
    }
    return violations
  }
}

/** Finds aborted records that a `read_committed` consumer received. */
export const abortedReads = checkerOf('aborted-read', function* (reads, transactions) {
  const aborted = new Set(
    transactions.flatMap((one) => (one.outcome === 'aborted' ? one.value : [])),
  )
  for (const { found, endMs } of reads) {
    const seen = found.flat().find((value) => aborted.has(value))
    if (seen !== undefined) yield `${seen} was aborted, but a consumer read it at ${endMs} ms`
  }
})

/** In the final read, a transaction's value must appear once in every topic or in none. */
export const tornTransactions = checkerOf('torn-transaction', function* (reads, transactions) {
  for (const { found, isFinal } of reads) {
    if (!isFinal) continue
    for (const { value, outcome } of transactions) {
      const counts = found.map((values) => values.filter((one) => one === value).length)
      const isWhole = counts.every((count) => count === counts[0])
      if (!isWhole || counts[0]! > 1) yield `${value} appears ${counts.join(' and ')} times`
      else if (outcome === 'committed' && counts[0] === 0)
        yield `${value} was committed but is missing`
    }
  }
})

/** Finds a last stable offset that stays behind although no transaction is open. */
export const stuckStableOffsets = checkerOf('stuck-stable-offset', function* (reads) {
  for (const { isStuck, startMs, endMs } of reads) {
    if (isStuck) yield `the last stable offset was stuck from ${startMs} to ${endMs} ms`
  }
})

/** Finds writes that succeeded after another producer took over the transactional ID. */
export const zombies = checkerOf('zombie', function* (reads, transactions) {
  const values = new Set(reads.flatMap(({ found }) => found.flat()))
  for (const { value, outcome, isFenced } of transactions) {
    if (!isFenced) continue
    if (outcome === 'committed') yield `${value} was committed by a producer that was fenced`
    else if (values.has(value)) yield `${value} is visible although its producer was fenced`
  }
})
