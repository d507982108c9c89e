/**
 * Checks that Raft terms and votes are durable. A voter that forgets its vote could vote twice in
 * one term, and so elect two leaders.
 */
import { entriesOf, type History, type Violation } from './history.ts'

/** A voter's durable term must never decrease, and its vote within a term must never change. */
export function votesThatGoBack(history: History): Violation[] {
  const violations: Violation[] = []
  const last = new Map<string, { readonly term: number; readonly votedId: number }>()
  for (const { node, life, voter, term, votedId, atMs } of entriesOf(history, 'vote')) {
    const key = `${node}/${life}/${voter}`
    const before = last.get(key)
    last.set(key, { term, votedId })
    if (before === undefined || term > before.term) continue
    if (term === before.term && (before.votedId === -1 || before.votedId === votedId)) continue
    const is = `has term ${term} and a vote for ${votedId} at ${atMs} ms`
    const was = `it previously had term ${before.term} and a vote for ${before.votedId}`
    violations.push({
      checker: 'vote-goes-back',
      message: `the disk of node ${node} ${is}; ${was}`,
    })
  }
  return violations
}

/** A majority of the voters must have durably voted for a leader, or moved to a later term. */
export function leadersWithoutVotes(history: History): Violation[] {
  return entriesOf(history, 'elected').flatMap(({ term, node, voters, backers, atMs }) => {
    if (backers.length > voters / 2) return []
    const on = `${backers.length} of ${voters} voters (nodes [${backers.join(', ')}])`
    const claim = `node ${node} leads term ${term} at ${atMs} ms`
    const message = `${claim}, but its votes are durable on only ${on}`
    return [{ checker: 'vote-not-durable', message }]
  })
}
