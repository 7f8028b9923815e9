import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formText, type KeyField, KeyForms } from './key-forms.ts'

/** A string that starts with a digit stands for a decimal. */
const fieldsOf = (key: object): KeyField[] =>
  Object.entries(key).map(([name, value]) => ({
    name,
    json: JSON.stringify(value),
    is: typeof value === 'string' && /^\d/.test(value) ? 'decimal' : undefined,
  }))

test('an equal key gets the text of the first one, and a key that cannot be compared adds a form', () => {
  const cases = [
    [{ b: 1, a: 'x' }, { a: 'x', b: 1 }, true],
    [{ id: 10 }, { id: '10.00' }, true],
    [{ id: '1.50' }, { id: '1.500' }, true],
    [{ id: '10' }, { id: 10 }, true],
    [{ id: 1 }, { added: null, id: 1 }, true],
    [{ id: 1 }, { id: 1, added: 0 }, false],
    [{ id: 1 }, { renamed: 1 }, false],
    [{ id: 1 }, { id: 'text' }, false],
  ] as const
  for (const [first, second, isEqual] of cases) {
    const keys = new KeyForms()
    const text = keys.addRespelled(fieldsOf(first))
    assert.equal(text, JSON.stringify(first))
    assert.deepEqual([keys.addRespelled(fieldsOf(second)) === text, keys.forms.length], [isEqual, isEqual ? 1 : 2])
  }
})

test('a null has any type, and a decimal with further places is not rounded', () => {
  const keys = new KeyForms()
  for (const a of [null, '1.5', null]) keys.addRespelled(fieldsOf({ a }))
  assert.deepEqual([keys.addRespelled(fieldsOf({ a: '1.550' })), keys.forms], ['{"a":"1.55"}', [[['a', 'decimal(1)']]]])
})

test('a single number keeps its first notation, and stays different from a string', () => {
  const keys = new KeyForms()
  const given = [{ json: '1' }, { json: '"1.00"', is: 'decimal' }, { json: '"1"' }] as const
  assert.deepEqual(
    given.map((key) => keys.addSingle(key)),
    ['1', '1', '"1"'],
  )
  assert.deepEqual(keys.forms.map(formText), ['(number)', 'text'])
})
