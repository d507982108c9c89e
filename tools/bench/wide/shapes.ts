/** Shapes of record, each with its values and with its schema in every format. */

type Scalar = keyof typeof SCALARS
type Struct = { readonly name: string; readonly fields: Readonly<Record<string, Type>> }
type Type =
  | Scalar
  | Struct
  | { readonly list: Scalar | Struct }
  | { readonly map: Scalar | Struct }
  | { readonly nullable: Scalar }
  /** A value is an object with one property, which names its branch. */
  | { readonly name: string; readonly oneOf: readonly Struct[] }

export interface Shape {
  readonly type: Struct
  valueAt(index: number): object
}

/** The names of Avro's types in Protobuf and in JSON Schema. */
const SCALARS = {
  string: ['string', 'string'],
  int: ['int32', 'integer'],
  long: ['int64', 'integer'],
  double: ['double', 'number'],
  boolean: ['bool', 'boolean'],
} as const

const struct = (name: string, fields: Struct['fields']): Struct => ({ name, fields })
const pick = (index: number, ...texts: string[]): string => texts[index % texts.length]!
const idAt = (index: number): string => `${1e7 + index}-7f3a-4c1e-9b2d-5e8f6a0c4d21`
const timeAt = (index: number): number => 1_800_000_000_000 + 977 * index

export const SHAPES: Readonly<Record<string, Shape>> = {
  flat: {
    type: struct('Visit', {
      id: 'string',
      user: 'string',
      path: 'string',
      country: 'string',
      timeMs: 'long',
      status: 'int',
      change: 'int',
      seconds: 'double',
      isCached: 'boolean',
    }),
    valueAt: (index) => ({
      id: idAt(index),
      user: `user-${index}`,
      path: `/catalog/garden/tools/${index}?source=newsletter`,
      country: pick(index, 'CZ', 'DE', 'JP'),
      timeMs: timeAt(index),
      status: 200 + (index % 5),
      change: (index % 100) - 20,
      seconds: index / 8 + 0.01,
      isCached: index % 3 === 0,
    }),
  },
  nested: {
    type: struct('Order', {
      id: 'long',
      customer: struct('Customer', {
        name: 'string',
        address: struct('Address', { city: 'string', zip: 'int' }),
      }),
      lines: { list: struct('Line', { sku: 'string', count: 'int', price: 'double' }) },
      coupons: { list: 'int' },
    }),
    valueAt: (index) => ({
      id: index,
      customer: {
        name: `Customer number ${index}`,
        address: { city: pick(index, 'Prague', 'Rotterdam'), zip: 10_000 + index },
      },
      lines: [1, 2, 3].map((count) => ({ sku: `sku-${index * count}`, count, price: 9.95 })),
      coupons: [index % 7, 300, 70_000],
    }),
  },
  'non-ASCII': {
    type: struct('Review', { author: 'string', title: 'string', body: 'string', stars: 'int' }),
    valueAt: (index) => ({
      author: pick(index, 'Jiří Dvořák', '山田太郎', 'Zoë Müller'),
      title: `${pick(index, 'Отличный товар', 'Très bon café ☕')} ${index}`,
      body: pick(index, 'Příliš žluťoučký kůň 🐎. ', '配送が早くて助かりました。').repeat(4),
      stars: 1 + (index % 5),
    }),
  },
  unions: {
    type: struct('Payment', {
      id: 'string',
      note: { nullable: 'string' },
      refundMs: { nullable: 'long' },
      tip: { nullable: 'double' },
      method: {
        name: 'Method',
        oneOf: [
          struct('Card', { last4: 'string', year: 'int' }),
          struct('Transfer', { iban: 'string' }),
        ],
      },
    }),
    valueAt: (index) => ({
      id: idAt(index),
      note: index % 2 === 0 ? null : `Invoice ${index}`,
      refundMs: index % 3 === 0 ? timeAt(index) : null,
      tip: index % 4 === 0 ? null : 1.5,
      method:
        index % 5 < 3
          ? { Card: { last4: '4242', year: 2030 } }
          : { Transfer: { iban: `CZ65 0800 0000 1920 ${index}` } },
    }),
  },
  maps: {
    type: struct('Sample', { host: 'string', tags: { map: 'string' }, values: { map: 'double' } }),
    valueAt: (index) => ({
      host: `web-${index % 500}`,
      tags: { region: 'eu-central', tier: 'front', [pick(index, 'team', 'owner')]: 'payments' },
      values: { cpu: index / 64, memory: 0.75, [`disk${index % 4}`]: 12.5, load: 1.25 },
    }),
  },
}

/** Returns a shape whose records each hold `count` records of another one. */
export const batchOf = ({ type, valueAt }: Shape, count: number): Shape => ({
  type: struct('Batch', { items: { list: type } }),
  valueAt: (index) => ({
    items: Array.from({ length: count }, (_, at) => valueAt(index * count + at)),
  }),
})

export function avroSchemaOf(type: Type): unknown {
  if (typeof type === 'string') return type
  if ('list' in type) return { type: 'array', items: avroSchemaOf(type.list) }
  if ('map' in type) return { type: 'map', values: avroSchemaOf(type.map) }
  if ('nullable' in type) return ['null', type.nullable]
  if ('oneOf' in type) return type.oneOf.map(avroSchemaOf)
  const fields = Object.entries(type.fields).map(([name, of]) => ({ name, type: avroSchemaOf(of) }))
  return { type: 'record', name: type.name, fields }
}

export function jsonSchemaOf(type: Type): object {
  if (typeof type === 'string') return { type: SCALARS[type][1] }
  if ('list' in type) return { type: 'array', items: jsonSchemaOf(type.list) }
  if ('map' in type) return { type: 'object', additionalProperties: jsonSchemaOf(type.map) }
  if ('nullable' in type) return { type: ['null', SCALARS[type.nullable][1]] }
  if ('oneOf' in type) {
    return { oneOf: type.oneOf.map((one) => jsonSchemaOf(struct('', { [one.name]: one }))) }
  }
  const properties = Object.entries(type.fields).map(([name, of]) => [name, jsonSchemaOf(of)])
  return {
    type: 'object',
    properties: Object.fromEntries(properties),
    required: Object.keys(type.fields),
    additionalProperties: false,
  }
}

export function protobufSchemaOf(root: Struct): string {
  const messages: string[] = []
  const declared = (type: Type): string => {
    if (typeof type === 'string') return SCALARS[type][0]
    if ('list' in type) return `repeated ${declared(type.list)}`
    if ('map' in type) return `map<string, ${declared(type.map)}>`
    if ('nullable' in type) return `optional ${declared(type.nullable)}`
    const fields =
      'oneOf' in type
        ? type.oneOf.map((one) => [one.name, one] as const)
        : Object.entries(type.fields)
    const body = fields.map(([name, of], at) => `${declared(of)} ${name} = ${at + 1};`).join(' ')
    messages.unshift(`message ${type.name} { ${'oneOf' in type ? `oneof of { ${body} }` : body} }`)
    return `.${type.name}`
  }
  declared(root)
  return `syntax = "proto3"; ${messages.join(' ')}`
}
