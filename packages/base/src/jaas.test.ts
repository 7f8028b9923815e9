import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseJaas } from './jaas.ts'

test('parses the module and options of an entry, with or without quotes', () => {
  const entry = parseJaas(' org.a.PlainLoginModule  required\n username=ann password="a;b \\"c\\" \\\\";')
  assert.equal(entry?.module, 'PlainLoginModule')
  assert.deepEqual(
    [...entry!.options],
    [
      ['username', 'ann'],
      ['password', 'a;b "c" \\'],
    ],
  )
  assert.equal(parseJaas('M required;')?.options.size, 0)
})

test('parses single quotes and Java escape sequences like Kafka', () => {
  const entry = parseJaas(`M required username='{"a;b"}' password='it\\'s' other="\\101\\t\\8'";`)
  assert.deepEqual([...entry!.options.values()], ['{"a;b"}', "it's", "A\t8'"])
})

for (const [option, name] of [
  ['"user_ann@example.com"=b', 'user_ann@example.com'],
  [`'user_ann "lee"'="b"`, 'user_ann "lee"'],
  ['user_Jürgen="b"', 'user_Jürgen'],
  ['user_张三=b', 'user_张三'],
  ['user_a$b="b"', 'user_a$b'],
] as const) {
  test(`parses ${option} as an option, as Kafka does`, () => {
    assert.deepEqual([...(parseJaas(`M required a=b ${option};`)?.options ?? [])].at(-1), [name, 'b'])
  })
}

for (const text of [
  '',
  'M required',
  'M user="a";',
  'M required user="a;',
  "M required user='a;",
  'M required user_ann@example.com="b";',
  'M required "a="b";',
  'M required a b="c";',
]) {
  test(`rejects the malformed entry ${JSON.stringify(text)}`, () => assert.equal(parseJaas(text), null))
}

test('rejects a second login module, as Kafka does', () => {
  assert.equal(parseJaas('PlainLoginModule required user_a="b"; ScramLoginModule required username=c;'), null)
})
