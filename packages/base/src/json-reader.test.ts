import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type JsonDialect, readJsonAs } from './json-reader.ts'

/**
 * Returns the value in a notation of its own, or the error. Strings are in `<>`, and `~` marks a truncated object or
 * array.
 */
function read(text: string, options: Partial<JsonDialect<string>> = {}): string {
  try {
    return readJsonAs<string>(text, {
      depthMax: 3,
      object: (members, isCut) => `{${members.map((member) => member.join('=')).join(' ')}${isCut ? '~' : ''}}`,
      array: (items, isCut) => `[${items.join(' ')}${isCut ? '~' : ''}]`,
      string: (value) => `<${value}>`,
      word: (word) => word,
      expected: (what, position) => new Error(`${position}: ${what}`),
      tooDeep: () => new Error('too deep'),
      ...options,
    })
  } catch (error) {
    return (error as Error).message
  }
}

function check(cases: readonly [text: string, expected: string][], options?: Partial<JsonDialect<string>>): void {
  for (const [text, expected] of cases) assert.equal(read(text, options), expected, text)
}

const STRING = 'a string with a closing quote, valid escapes and no control characters'

test('numbers keep their digits, and members their order and duplicate names', () => {
  check([
    ['[12345678901234567890,-0,1.250,1e10,2E-07,3e+1]', '[12345678901234567890 -0 1.250 1e10 2E-07 3e+1]'],
    ['{"b":true,"1":false,"b":null,"__proto__":{}}', '{b=true 1=false b=null __proto__={}}'],
    [' \t\r\n{ "a" : [ ] , "" : "" }\n', '{a=[] =<>}'],
    [String.raw`["a\"b","c\\","\u00e9\n"]`, '[<a"b> <c\\> <é\n>]'],
    ['7', '7'],
  ])
  assert.equal(read('[1,  true]', { word: (word, position) => `${word}@${position}` }), '[1@1 true@5]')
})

test('an invalid text is rejected with what is missing, and where', () => {
  check([
    ['', '0: a value'],
    ['+1', '0: a value'],
    ['[x,1]', '1: a value'],
    ['[1,]', '3: a value'],
    ['01', '1: the end of the text'],
    ['1.', '1: the end of the text'],
    ['1e', '1: the end of the text'],
    ['{} {}', '3: the end of the text'],
    ['[1 2]', '3: "," or "]"'],
    ['[1', '2: "," or "]"'],
    ['{"a":1]', '6: "," or "}"'],
    ['{a:1}', '1: a key in double quotes'],
    ['{"a" 1}', '5: ":"'],
    ['["a', `1: ${STRING}`],
    ['"\\x"', `0: ${STRING}`],
    ['"\n"', `0: ${STRING}`],
  ])
})

test('the depth is bounded, in arrays and in objects', () => {
  check([
    ['[[[1]]]', '[[[1]]]'],
    ['[[[[1]]]]', 'too deep'],
    ['{"a":{"a":{"a":1}}}', '{a={a={a=1}}}'],
    ['{"a":{"a":{"a":{"a":1}}}}', 'too deep'],
  ])
})

test('comments are skipped only in a dialect that has them', () => {
  assert.equal(read('/**/1'), '0: a value')
  check(
    [
      ['/* a\n*/[1,// b */ 3\n2/**/]// c', '[1 2]'],
      ['/*/ 1 */2', '2'],
      ['["/* a */"]', '[</* a */>]'],
      ['1 /* a', '2: a comment that ends with "*/"'],
      ['1 / 2', '2: the end of the text'],
      ['1 a/', '2: the end of the text'],
    ],
    { hasComments: true },
  )
})

test('a truncated text yields its complete items, and marks the objects and arrays that were open', () => {
  check(
    [
      ['{"a":[1],"b":[2,3', '{a=[1] b=[2~]~}'],
      ['{"a":[1]', '{a=[1]~}'],
      ['{"a":"b"', '{a=<b>~}'],
      ['{"a":1,"b":"c', '{a=1~}'],
      ['{"a":1,"b', '{a=1~}'],
      ['[1,', '[1~]'],
      ['[[tr', '[[~]~]'],
      ['[1]', '[1]'],
      ['12', '2: the end of the value'],
    ],
    { isCut: true },
  )
})
