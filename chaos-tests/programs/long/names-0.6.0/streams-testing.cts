export type {
  Driver,
  DriverOptions,
  KeyValue,
  WrittenRecord,
  driver,
} from 'odradek/streams/testing'
