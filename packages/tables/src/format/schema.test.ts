import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decimalOf, highestFieldId, type Type } from './schema.ts'

test('a decimal is recognized with any spaces, and nothing else is', () => {
  for (const type of ['decimal(38,10)', 'decimal( 38 , 10 )', 'decimal(38, 10)'] as const)
    assert.deepEqual(decimalOf(type), { precision: 38, scale: 10 })
  for (const type of ['long', 'decimal(9)', 'decimal(9,2)[]', 'bigdecimal(9,2)', { type: 'struct', fields: [] }])
    assert.equal(decimalOf(type as Type), null)
})

test('the highest field id may be at any place of a nested type', () => {
  const struct = (id: number, type: Type = 'int'): Type => ({
    type: 'struct',
    fields: [{ id, name: 'a', required: false, type }],
  })
  const list = (id: number, element: Type): Type => ({
    type: 'list',
    'element-id': id,
    'element-required': false,
    element,
  })
  const map = (more: object): Type => ({
    type: 'map',
    'key-id': 1,
    key: 'int',
    'value-id': 2,
    'value-required': false,
    value: 'int',
    ...more,
  })
  const maps = [{ 'key-id': 9 }, { 'value-id': 9 }, { key: struct(9) }, { value: struct(9) }].map(map)
  for (const type of [struct(9, struct(1)), struct(1, struct(9)), list(9, 'int'), list(1, struct(9)), ...maps])
    assert.equal(highestFieldId(type), 9)
  assert.equal(highestFieldId('int'), 0)
})
