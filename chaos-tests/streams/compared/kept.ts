/** Topologies with recorded results of Kafka Streams 4.3.1, so that tests can run without Java. */

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { JavaSide } from './java-side.ts'
import { runOurs } from './our-side.ts'
import { type Readable, readable, type Topology } from './topology.ts'

export interface SavedCase {
  /** Describes the case by the symptom that a user would have seen. */
  readonly name: string
  readonly topology: Topology
  readonly theirs: Readable
}

/** A case in which our result differs intentionally. */
export interface Difference extends SavedCase {
  readonly why: string
  readonly ours: Readable
}

export interface AllKept {
  readonly kept: readonly SavedCase[]
  readonly differences: readonly Difference[]
}

const FILE = join(import.meta.dirname, '../testdata/compared.json')

export function readKept(): AllKept {
  return JSON.parse(readFileSync(FILE, 'utf8')) as AllKept
}

/** Runs all cases again and overwrites the recorded results. */
export async function recordKept(java: JavaSide): Promise<void> {
  const { kept, differences } = readKept()
  const all: { kept: SavedCase[]; differences: Difference[] } = { kept: [], differences: [] }
  for (const { name, topology } of kept) {
    all.kept.push({ name, topology, theirs: readable(topology, await java.run(topology)) })
  }
  for (const { name, why, topology } of differences) {
    const ours = readable(topology, await runOurs(topology))
    const theirs = readable(topology, await java.run(topology))
    all.differences.push({ name, why, topology, ours, theirs })
  }
  writeFileSync(FILE, `${JSON.stringify(all, undefined, 1)}\n`)
}
