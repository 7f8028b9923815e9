import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sampleOf } from './index.ts'

async function sample(text: string, message: string | null = null) {
  const result = await sampleOf({ type: 'PROTOBUF', text, references: [] }, { message, nowMs: 0 })
  return { ...result, text: result.text && JSON.parse(result.text) }
}

test('a message shows each field, and the first of a oneof', async () => {
  const schema = `syntax = "proto3"; package shop;
    import "google/protobuf/timestamp.proto"; import "google/protobuf/struct.proto";
    import "confluent/type/decimal.proto";
    message Order {
      enum State { NEW = 0; PAID = 1; }
      message PairsEntry { option map_entry = true; string key = 1; bool value = 2; }
      message SizesEntry { option map_entry = true; int32 key = 1; bool value = 2; }
      string note = 1; bytes raw = 2; bool paid = 3; sint64 order_id = 4; State state = 5; repeated Line lines = 6;
      map<string, int32> names = 7; map<bool, string> flags = 8; map<int64, Line> ids = 9;
      repeated PairsEntry pairs = 10; repeated SizesEntry sizes = 11;
      oneof payment { string card = 12; string iban = 13; }
      google.protobuf.Timestamp at = 14; google.protobuf.Struct extra = 15; confluent.type.Decimal total = 16;
      Order parent = 17; repeated Order children = 18;
    }
    message Line { int32 count = 1; }`
  const messages = ['shop.Order', 'shop.Line']
  assert.deepEqual(await sample(schema), {
    text: {
      note: '',
      raw: '',
      paid: false,
      order_id: 0,
      state: 'NEW',
      lines: [{ count: 0 }],
      names: { key: 0 },
      flags: { false: '' },
      ids: { 0: { count: 0 } },
      pairs: { key: false },
      sizes: { 0: false },
      card: '',
      at: '1970-01-01T00:00:00Z',
      extra: {},
      total: '0',
      children: [],
    },
    message: 'shop.Order',
    messages,
  })
  assert.deepEqual(await sample(schema, 'shop.Line'), { text: { count: 0 }, message: 'shop.Line', messages })
})

test('a required field is always shown, so a message that requires itself has no sample', async () => {
  const optional = Array.from({ length: 501 }, (_, i) => `optional int32 f${i} = ${i + 1};`).join(' ')
  const { text } = await sample(`syntax = "proto2"; message M { ${optional} required int32 last = 999; }`)
  assert.deepEqual([text.f499, text.f500, text.last], [0, undefined, 0])
  assert.equal((await sample('syntax = "proto2"; message M { required M next = 1; }')).text, '')
})
