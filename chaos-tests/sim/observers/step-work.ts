/**
 * Measures the work of each step of a simulation, as the number of elements that it iterates over
 * or looks up. It replaces built-in methods for good, so it must run in a thread of its own.
 */

import { SimDisk } from '../../../base/sim/disk.ts'
import type { Scheduler } from '../../../base/sim/scheduler.ts'
import { Slices } from '../../../base/slices.ts'

/** Virtual time stands still during a step, so a slice ends after this much work instead. */
const SLICE_WORK = 300

const WITH_CALLBACK = [
  'every',
  'filter',
  'find',
  'findIndex',
  'findLast',
  'flatMap',
  'forEach',
].concat(['map', 'reduce', 'some'])
const ON_WHOLE_ARRAY = ['concat', 'flat', 'includes', 'indexOf', 'join', 'sort', 'toSorted']

type Method = (this: unknown[], ...parameters: unknown[]) => unknown

export interface Step {
  readonly work: number
  /** The stack at which the work passed the limit, if it did. */
  readonly stack: string
}

export interface Measurement {
  readonly longest: number
  readonly excessive: readonly Step[]
}

let work = 0
let limit = Number.POSITIVE_INFINITY
let stack = ''

function add(count: number): void {
  const wasBelow = work <= limit
  work += count
  if (wasBelow && work > limit) stack = new Error().stack!
}

function wrap(prototype: object, name: string, wrapper: (method: Method) => Method): void {
  const methods = prototype as Record<string, Method>
  methods[name] = wrapper(methods[name]!)
}

const countingCalls = (method: Method): Method =>
  function (...parameters) {
    add(1)
    return Reflect.apply(method, this, parameters)
  }

function countWork(): void {
  Error.stackTraceLimit = 30
  for (const collection of [[], new Map(), new Set()]) {
    wrap(Object.getPrototypeOf(collection.values()), 'next', countingCalls)
  }
  wrap(Map.prototype, 'get', countingCalls)
  for (const name of WITH_CALLBACK) {
    wrap(Array.prototype, name, (method) => {
      return function (...parameters) {
        parameters[0] = countingCalls(parameters[0] as Method)
        return Reflect.apply(method, this, parameters)
      }
    })
  }
  for (const name of ON_WHOLE_ARRAY) {
    wrap(Array.prototype, name, (method) => {
      return function (...parameters) {
        add(this.length)
        return Reflect.apply(method, this, parameters)
      }
    })
  }
  // A real disk lists a directory in several turns, and knows its free space without a walk.
  wrap(SimDisk.prototype, 'listAsync', (method) => {
    return function (...parameters) {
      const before = work
      const result = Reflect.apply(method, this, parameters)
      work = before
      return result
    }
  })
  SimDisk.prototype.usedBytes = () => 0
  Slices.prototype.isOver = () => work >= SLICE_WORK
}

/** Runs the simulation. Returns the work of its longest step, and the steps above `workMax`. */
export async function measureSteps(
  scheduler: Scheduler,
  durationMs: number,
  workMax: number,
): Promise<Measurement> {
  countWork()
  limit = workMax
  const endMs = scheduler.nowMs + durationMs
  const excessive: Step[] = []
  let longest = 0
  work = 0
  await scheduler.runUntil(() => {
    longest = Math.max(longest, work)
    if (work > limit) excessive.push({ work, stack })
    work = 0
    return scheduler.nowMs >= endMs
  }, 2 * durationMs)
  return { longest, excessive }
}
