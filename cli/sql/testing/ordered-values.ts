/** Each type with three ascending values, most of which sort differently as text or bytes. */
type Ordered = readonly [type: unknown, ...values: unknown[]]

const hex = (...texts: string[]) => texts.map((text) => Buffer.from(text, 'hex'))
const fixed = (logicalType: string, size: number) => ({
  type: 'fixed',
  name: logicalType,
  logicalType,
  size,
})
const uuids = ['0', '7', 'f'].map((digit) =>
  '00000000-0000-0000-0000-000000000000'.replace('0', digit),
)
const timestamps = ['millis', 'micros', 'nanos'].flatMap((unit) => [
  `timestamp-${unit}`,
  `local-timestamp-${unit}`,
])

export const AVRO_TYPES: readonly Ordered[] = [
  ...timestamps.map((logicalType): Ordered => [{ type: 'long', logicalType }, -1, 9, 10]),
  [{ type: 'int', logicalType: 'date' }, -1, 9, 10],
  [{ type: 'int', logicalType: 'time-millis' }, 0, 9, 10],
  [{ type: 'long', logicalType: 'time-micros' }, 0, 9, 10],
  [{ ...fixed('decimal', 8), precision: 9, scale: 2 }, '-1', '9.5', '10'],
  [{ type: 'bytes', logicalType: 'decimal', precision: 77, scale: 38 }, '-1', '9.5', '10'],
  [{ type: 'bytes', logicalType: 'big-decimal' }, ...hex('02ff00', '025f02', '020a00')],
  [{ type: 'string', logicalType: 'uuid' }, ...uuids],
  [fixed('uuid', 16), ...hex(...uuids.map((one) => one.replaceAll('-', '')))],
  [
    fixed('duration', 12),
    ...hex(...['ff000000', '00010000', '00000100'].map((one) => one.padStart(24, '0'))),
  ],
  [['null', 'long', 'double'], -1, 9.5, 10],
]

const files = [
  ...['duration', 'timestamp', 'wrappers', 'field_mask'].map((name) => `google/protobuf/${name}`),
  ...['decimal', 'date', 'datetime', 'timeofday', 'money'].map((name) => `google/type/${name}`),
  'confluent/type/decimal',
]
export const PROTOBUF_HEAD = `syntax = "proto3";
  ${files.map((one) => `import "${one}.proto";`).join(' ')}`

const having = (type: string, field: string, values: unknown[] = [2, 9, 10]): Ordered => [
  type,
  ...values.map((one) => ({ [field]: one })),
]

export const PROTOBUF_TYPES: readonly Ordered[] = [
  having('google.protobuf.Duration', 'seconds', [-1, 9, 10]),
  having('google.type.Decimal', 'value', ['-.5', '+9.50', '1e1']),
  ['confluent.type.Decimal', ...hex('ff', '00ff', '0100').map((value) => ({ value, scale: 2 }))],
  having('google.protobuf.Timestamp', 'nanos', [0, 1000, 1_000_000]),
  ...['Double', 'Float', 'Int64', 'UInt64', 'Int32', 'UInt32'].map((name) =>
    having(`google.protobuf.${name}Value`, 'value'),
  ),
  having('google.protobuf.StringValue', 'value', ['10', '9', 'a']),
  having('google.protobuf.BytesValue', 'value', hex('00', '7f', 'ff')),
  ['google.protobuf.BoolValue', { value: false }, { value: true }, undefined],
  having('google.protobuf.FieldMask', 'paths', [['a'], ['a', 'b'], ['c']]),
  having('google.type.Date', 'month'),
  having('google.type.DateTime', 'hours'),
  having('google.type.TimeOfDay', 'hours'),
  having('google.type.Money', 'units', [-1, 9, 10]),
]
