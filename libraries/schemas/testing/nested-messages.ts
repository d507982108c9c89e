/** Generates Protobuf files in which map fields and nested messages come in any order. */

import * as fc from 'fast-check'
import { SEED } from '../../../base/testing/test-run.ts'

/** A number stands for a map field, and decides its field number. A list is a nested message. */
type Member = number | readonly Member[]

export interface NestedMessage {
  readonly name: string
  /** The message's only scalar field, whose name is unique in the file and whose number is 1. */
  readonly field: string
  readonly counted: readonly number[]
  readonly skipped: readonly number[]
}

function members(depth: number): fc.Arbitrary<Member[]> {
  const map = fc.integer({ min: 1, max: 9 })
  return fc.array(depth === 0 ? map : fc.oneof(map, members(depth - 1)), { maxLength: 5 })
}

function fileOf(outermost: readonly Member[]) {
  const messages: NestedMessage[] = []
  const print = (all: readonly Member[], outer: Omit<NestedMessage, 'field'>): string => {
    let declared = 0
    const lines = all.map((member, at) => {
      if (typeof member === 'number') return `map<string, int32> map${at} = ${10 * member + at};`
      const message = {
        name: `${outer.name}.M${at}`,
        field: `field${messages.length}`,
        counted: [...outer.counted, at],
        skipped: [...outer.skipped, declared++],
      }
      messages.push(message)
      return `message M${at} { int32 ${message.field} = 1; ${print(member, message)} }`
    })
    return lines.join(' ')
  }
  const body = print(outermost, { name: 'shop', counted: [], skipped: [] })
  return { text: `syntax = "proto3"; package shop; ${body}`, messages }
}

export const nestedMessages = fc.array(members(2), { minLength: 1, maxLength: 2 }).map(fileOf)

/** Returns the same small files on every call. The first has a position that means two messages. */
export async function smallSamples(count: number) {
  const small = nestedMessages.filter(({ messages }) => messages.length < 10)
  return [fileOf([[1, [], []]]), ...(await fc.sample(small, { seed: SEED, numRuns: count - 1 }))]
}
