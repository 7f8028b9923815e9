/** The records that Ottla and third-party serializers write and read, with one schema of each type. */
import type { AsyncFormat } from '@ottla/client'
import type { RegistryFormatOptions, SchemaRegistry } from '@ottla/client/registry'

export interface SchemaCase {
  readonly name: string
  readonly type: 'AVRO' | 'JSON' | 'PROTOBUF'
  readonly schema: string
  /** The Protobuf message name. */
  readonly message?: string
  readonly value: object
  /** The schemas that this schema references, by reference name. */
  readonly imports?: readonly { readonly name: string; readonly text: string }[]
}

const AVRO = {
  type: 'record',
  name: 'shop.Order',
  fields: [
    { name: 'id', type: 'long' },
    { name: 'book', type: 'string' },
    { name: 'price', type: 'double' },
    { name: 'ratio', type: 'float' },
    { name: 'note', type: ['null', 'string'], default: null },
    { name: 'state', type: { type: 'enum', name: 'State', symbols: ['OPEN', 'PAID'] } },
    { name: 'tags', type: { type: 'array', items: 'string' } },
    { name: 'stock', type: { type: 'map', values: 'int' } },
    {
      name: 'buyer',
      type: { type: 'record', name: 'Buyer', fields: [{ name: 'name', type: 'string' }] },
    },
  ],
}

const PROTOBUF = `syntax = "proto3";
package shop;
message Refund { int32 cents = 1; }
message Order {
  message Buyer { string name = 1; }
  string book = 1;
  double price = 2;
  repeated string tags = 3;
  map<string, int32> stock = 4;
  Buyer buyer = 5;
  State state = 6;
  repeated int32 counts = 7;
}
enum State { OPEN = 0; PAID = 1; }
`

const JSON_SCHEMA = {
  $schema: 'http://json-schema.org/draft-07/schema#',
  title: 'Order',
  type: 'object',
  properties: { id: { type: 'integer' }, book: { type: 'string', minLength: 1 } },
  required: ['id'],
}

const ORDER = {
  book: 'Emma · 爱玛',
  price: 12.5,
  tags: ['new', 'old'],
  stock: { here: 3 },
  buyer: { name: 'Anna' },
  state: 'PAID',
}

export const SCHEMA_CASES: readonly SchemaCase[] = [
  {
    name: 'avro',
    type: 'AVRO',
    schema: JSON.stringify(AVRO),
    value: { id: 1_099_511_627_777, ratio: 0.25, note: null, ...ORDER },
  },
  { name: 'avro-text', type: 'AVRO', schema: '"string"', value: 'only a text' as unknown as object },
  { name: 'json', type: 'JSON', schema: JSON.stringify(JSON_SCHEMA), value: { id: 7, book: 'Emma' } },
  {
    name: 'protobuf',
    type: 'PROTOBUF',
    schema: PROTOBUF,
    message: 'shop.Order',
    value: { ...ORDER, counts: [1, -2, 300] },
  },
  { name: 'protobuf-first', type: 'PROTOBUF', schema: PROTOBUF, message: 'shop.Refund', value: { cents: 5 } },
  {
    name: 'protobuf-nested',
    type: 'PROTOBUF',
    schema: PROTOBUF,
    message: 'shop.Order.Buyer',
    value: { name: 'Anna' },
  },
]

/**
 * Cases with references and well-known imports. They are not recorded, because they need more than one registry
 * response.
 */
export const REFERRING_CASES: readonly SchemaCase[] = [
  {
    name: 'avro-reference',
    type: 'AVRO',
    schema: JSON.stringify({
      type: 'record',
      name: 'Invoice',
      namespace: 'shop',
      fields: [{ name: 'total', type: 'shop.Money' }],
    }),
    imports: [
      {
        name: 'shop.Money',
        text: JSON.stringify({
          type: 'record',
          name: 'Money',
          namespace: 'shop',
          fields: [
            { name: 'cents', type: 'int' },
            { name: 'currency', type: 'string' },
          ],
        }),
      },
    ],
    value: { total: { cents: 1250, currency: 'EUR' } },
  },
  {
    name: 'json-reference',
    type: 'JSON',
    schema: JSON.stringify({
      title: 'Invoice',
      type: 'object',
      properties: { total: { $ref: 'money.json' } },
      required: ['total'],
    }),
    imports: [
      {
        name: 'money.json',
        text: JSON.stringify({ $id: 'money.json', type: 'object', properties: { cents: { type: 'integer' } } }),
      },
    ],
    value: { total: { cents: 1250, currency: 'EUR' } },
  },
  {
    name: 'protobuf-reference',
    type: 'PROTOBUF',
    schema: 'syntax = "proto3"; package shop; import "shop/money.proto"; message Invoice { Money total = 1; }',
    imports: [
      {
        name: 'shop/money.proto',
        text: 'syntax = "proto3"; package shop; message Money { int32 cents = 1; string currency = 2; }',
      },
    ],
    message: 'shop.Invoice',
    value: { total: { cents: 1250, currency: 'EUR' } },
  },
  {
    name: 'protobuf-well-known',
    type: 'PROTOBUF',
    schema:
      'syntax = "proto3"; package shop; import "google/protobuf/timestamp.proto"; message Visit { google.protobuf.Timestamp at = 1; }',
    message: 'shop.Visit',
    value: { at: '2026-05-01T12:00:00.123456789Z' },
  },
]

export function formatOf(
  registry: SchemaRegistry,
  { type, schema, message }: SchemaCase,
  options: RegistryFormatOptions = {},
): AsyncFormat<unknown> {
  if (type === 'AVRO') return registry.avro(schema, options)
  if (type === 'JSON') return registry.json(schema, options)
  return registry.protobuf(schema, message === undefined ? options : { ...options, message })
}
