/** The names of the options that each operator takes. */
import type { OptionNames } from '../../../base/option-names.ts'
import type { EachOptions } from './calls/each-types.ts'
import type { MapAsyncOptions, RetryOptions, SinkOptions } from './calls/options.ts'
import type { StreamOptions, TableOptions, TimeOptions } from './source-options.ts'

const RETRY: OptionNames<RetryOptions> = { attempts: true, deadLetter: true }
export const TIME_OPTIONS: OptionNames<TimeOptions> = {
  time: true,
  maxAhead: true,
  idle: true,
  quiet: true,
  strict: true,
  startAt: true,
  partitioner: true,
}
export const MAP_ASYNC_OPTIONS: OptionNames<MapAsyncOptions> = {
  ...RETRY,
  concurrency: true,
  timeout: true,
}
export const SINK_OPTIONS: OptionNames<SinkOptions> = { ...MAP_ASYNC_OPTIONS, batch: true }
export const EACH_OPTIONS: OptionNames<EachOptions<unknown> & MapAsyncOptions> = {
  ...MAP_ASYNC_OPTIONS,
  state: true,
  ttl: true,
  onTimer: true,
  emits: true,
  sendsTo: true,
}
export const STREAM_OPTIONS: OptionNames<StreamOptions> = { ...TIME_OPTIONS, deadLetter: true }
export const TABLE_OPTIONS: OptionNames<TableOptions & StreamOptions> = {
  ...STREAM_OPTIONS,
  global: true,
  backdate: true,
}
