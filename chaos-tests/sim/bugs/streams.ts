/** The deliberate bugs of the streams library. */
import { always, never, omit, value } from '../mutations.ts'

const STREAMS = 'chaos-tests/streams/model.test.ts'
const FOREIGN = 'chaos-tests/streams/foreign.slow.test.ts'
const OUTLIERS = 'libraries/streams/tasks/outliers.slow.test.ts'

export const STREAMS_BUGS = [
  {
    id: 'streams-follow-outlier',
    name: 'an outlier moves the clock of its partition',
    file: 'libraries/streams/time/partition-clock.ts',
    mutation: always,
    test: OUTLIERS,
  },
  {
    id: 'streams-past-witness',
    name: 'a record from 1970 disproves a real gap',
    file: 'libraries/streams/time/partition-clock.ts',
    mutation: never,
    test: OUTLIERS,
  },
  {
    id: 'streams-repeat-timer',
    name: 'a timer from 1970 repeats until the present',
    file: 'libraries/streams/flow/calls/each.ts',
    mutation: never,
    test: OUTLIERS,
  },
  {
    id: 'streams-reopen-session',
    name: 'a record reopens a closed session',
    file: 'libraries/streams/flow/windows/session-windows.ts',
    mutation: value('0'),
    test: STREAMS,
  },
  {
    id: 'streams-expire-early',
    name: 'an old timestamp expires a live row',
    file: 'libraries/streams/flow/tables/deadlines.ts',
    mutation: value('timestampMs'),
    test: OUTLIERS,
  },
  {
    id: 'streams-raw-keys',
    name: 'keys are compared as they were written',
    file: 'libraries/client/topics/own-key.ts',
    mutation: always,
    test: FOREIGN,
  },
  {
    id: 'streams-strip-rows',
    name: 'a table stores only what its schema has decoded',
    file: 'libraries/streams/stores/foreign-records.ts',
    mutation: value('undefined'),
    test: FOREIGN,
  },
  {
    id: 'streams-ignore-misplaced',
    name: 'keys in the wrong partition go unnoticed',
    file: 'libraries/streams/tasks/key-check.ts',
    mutation: never,
    test: 'libraries/streams/tasks/key-check.slow.test.ts',
  },
  {
    id: 'streams-skip-merge',
    name: 'a record does not wait for earlier ones of other inputs',
    file: 'libraries/streams/tasks/lane.ts',
    mutation: always,
    test: STREAMS,
  },
  {
    id: 'streams-skip-sort',
    name: 'a repartitioned record does not wait for upstream tasks',
    file: 'libraries/streams/tasks/sort-buffer.ts',
    mutation: value('true'),
    test: STREAMS,
  },
  {
    id: 'streams-keep-failed',
    name: 'a step that fails keeps its changes',
    file: 'libraries/streams/tasks/steps.ts',
    mutation: omit,
    test: STREAMS,
  },
]
