import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dateOf, msOfDate } from '@ottla/base/time'
import { jsonText } from './json-text.ts'

type User = { id: number; first?: string; friends?: User[] }

test('a value is rejected if its schema would reject it when it is read', () => {
  const date = (value: unknown) => msOfDate(value) ?? assert.fail('expected a date')
  assert.throws(() => jsonText(dateOf(0), date), /would reject when it is read: expected a date/)
})

test('fields that the schema strips are not written, at any depth', () => {
  const user = ({ id, friends }: User): User => ({ id, ...(friends && { friends: friends.map(user) }) })
  const value = { id: 1, hash: 'x', cache: new Map(), friends: [{ id: 2, hash: 'y' }, { id: 3 }] }
  assert.equal(jsonText(value, user as never), '{"id":1,"friends":[{"id":2},{"id":3}]}')
})

test('fields that a transformation consumes are written, even if the output also has a changing default', () => {
  let count = 0
  const renamed = ({ id, first }: User) => ({ key: id, name: first ?? 'nobody', serial: count++ })
  assert.equal(jsonText({ id: 1, first: 'Ada', hash: 'x' }, renamed as never), '{"id":1,"first":"Ada"}')
})

test('an optional field is written if it affects a part of the output that cannot be compared', () => {
  class Name {
    readonly #text: string
    constructor(text = 'nobody') {
      this.#text = text
    }
    toString(): string {
      return this.#text
    }
  }
  let count = 0
  const transformations = [
    ({ first }: User) => new Name(first),
    ({ id, first }: User) => ({ id, names: [new Name(first)] }),
    ({ id, first }: User) => ({ id, greet: () => first }),
    ({ id, first }: User) => ({ id, slug: `${first}-${count++}` }),
  ]
  for (const transform of transformations)
    assert.match(jsonText({ id: 1, first: 'Ada' }, transform as never), /"first":"Ada"/, String(transform))
})

test('a value that JSON would lose is rejected with its path', () => {
  for (const lost of [new Map([[1, 2]]), new Set([1]), Number.NaN, Infinity, dateOf(Number.NaN), Promise.resolve()])
    assert.throws(() => jsonText({ a: [{ b: lost }] }, null), /Cannot encode a\.0\.b as JSON/)
  assert.equal(
    jsonText({ a: null, b: {}, c: undefined, d: dateOf(0) }, null),
    '{"a":null,"b":{},"d":"1970-01-01T00:00:00.000Z"}',
  )
})
