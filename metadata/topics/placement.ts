/**
 * Places the replicas of new partitions. Brokers form a ring that alternates between racks and,
 * within a rack, between hosts. First replicas go round-robin around the ring. The others follow at
 * an offset that changes each round, so that a failed broker's load spreads over all the rest.
 *
 * Invariants: a partition's replicas are on different brokers. Every rack gets one replica before
 * any gets a second, and the same holds for the hosts in a rack, since a machine may run several
 * nodes. The first replica, which becomes the leader, is on an unfenced broker.
 */
import { assert } from '../../base/assert.ts'
import type { Random } from '../../base/random.ts'

export interface PlacementBroker {
  readonly id: number
  readonly rack: string | null
  /** The broker's host, or null if unknown. Hosts in different racks are treated as distinct. */
  readonly host: string | null
  readonly isFenced: boolean
}

export interface PlacementRequest {
  /** Number of partitions. */
  readonly count: number
  readonly replicationFactor: number
  readonly brokers: readonly PlacementBroker[]
  readonly random: Random
}

/** A broker with the keys of its failure domains. */
interface Located extends PlacementBroker {
  readonly inRack: string
  readonly onHost: string
}

const located = (broker: PlacementBroker): Located => ({
  ...broker,
  inRack: JSON.stringify([broker.rack ?? '']),
  onHost: JSON.stringify([broker.rack ?? '', broker.host ?? '']),
})

/** Returns the replicas of each partition, leader first, or an error message. */
export function placeReplicas(request: PlacementRequest): number[][] | string {
  const { count, replicationFactor, brokers, random } = request
  assert(
    count > 0 && replicationFactor > 0,
    'the partition count and replication factor must be positive',
  )
  const prefix = `Unable to replicate the partition ${replicationFactor} time(s): `
  if (replicationFactor > brokers.length) {
    return (
      `${prefix}The target replication factor of ${replicationFactor} cannot be reached ` +
      `because only ${brokers.length} broker(s) are registered.`
    )
  }
  const usable = brokers.filter((broker) => !broker.isFenced)
  if (usable.length === 0) return `${prefix}All brokers are currently fenced.`
  const ring = interleave(usable.map(located), random)
  // Fenced brokers get replicas only if there are too few unfenced ones.
  const reserve = interleave(brokers.filter((broker) => broker.isFenced).map(located), random)
  const start = random.below(ring.length)
  const placed: number[][] = []
  for (let partition = 0; partition < count; partition++) {
    const round = Math.floor(partition / ring.length)
    const replicas = pick(ring, reserve, start + partition, round, replicationFactor)
    assert(new Set(replicas).size === replicationFactor, 'replicas must be on different brokers')
    placed.push(replicas)
  }
  return placed
}

/** Builds a ring that alternates racks and their hosts, from a random start within each. */
function interleave(brokers: readonly Located[], random: Random): Located[] {
  const inOrder = [...brokers].sort((one, other) => one.id - other.id)
  const racks = groups(inOrder, (broker) => broker.inRack).map((inRack) => {
    const hosts = groups(inRack, (broker) => broker.onHost)
    const queue = takeTurns(hosts.map((onHost) => rotate(onHost, random.below(onHost.length))))
    return rotate(queue, random.below(queue.length))
  })
  return takeTurns(racks)
}

/** Groups elements by name and sorts the groups by name. */
function groups<T>(list: readonly T[], nameOf: (element: T) => string): T[][] {
  const byName = new Map<string, T[]>()
  for (const element of list) {
    const group = byName.get(nameOf(element))
    if (group === undefined) byName.set(nameOf(element), [element])
    else group.push(element)
  }
  return [...byName].sort(([one], [other]) => (one < other ? -1 : 1)).map(([, group]) => group)
}

function takeTurns<T>(queues: readonly (readonly T[])[]): T[] {
  const longest = Math.max(0, ...queues.map(({ length }) => length))
  const taken: T[] = []
  for (let at = 0; at < longest; at++) {
    for (const queue of queues) if (at < queue.length) taken.push(queue[at]!)
  }
  return taken
}

const rotate = <T>(list: readonly T[], by: number): T[] => [...list.slice(by), ...list.slice(0, by)]

function pick(
  ring: readonly Located[],
  reserve: readonly Located[],
  position: number,
  round: number,
  replicationFactor: number,
): number[] {
  const first = position % ring.length
  const leader = ring[first]!
  const others = rotate(ring, first).slice(1)
  const shifted = others.length === 0 ? [] : rotate(others, round % others.length)
  const candidates = [...shifted, ...reserve]
  const taken = new Map<string, number>()
  const take = ({ id, inRack, onHost }: Located) => {
    for (const place of [inRack, onHost]) taken.set(place, (taken.get(place) ?? 0) + 1)
    return id
  }
  const replicas = [take(leader)]
  while (replicas.length < replicationFactor) {
    let best = 0
    for (let at = 1; at < candidates.length; at++) {
      if (cost(candidates[at]!, taken) < cost(candidates[best]!, taken)) best = at
    }
    const [broker] = candidates.splice(best, 1)
    assert(broker !== undefined, 'there must be enough brokers')
    replicas.push(take(broker))
  }
  return replicas
}

/**
 * Ranks a broker for the next replica; lower is better. Unfenced brokers come first, then those in
 * the rack with the fewest replicas so far, then those on the host with the fewest.
 */
function cost(broker: Located, taken: ReadonlyMap<string, number>): number {
  const inRack = taken.get(broker.inRack) ?? 0
  const onHost = taken.get(broker.onHost) ?? 0
  return (broker.isFenced ? 1e9 : 0) + inRack * 1e4 + onHost
}
