import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Dialect } from './row.ts'
import { splitRows } from './splitter.ts'

const PLAIN: Dialect = { delimiters: [','], isPadded: false, quotes: 'doubled', escapedEnd: null }
const MYSQL = { escapedEnd: '\n' } as const

/** Each row is its first line, the next line, and its cells. A cell that is marked as text is in brackets. */
function split(text: string | Buffer, dialect: Partial<Dialect> = {}, isEnd = true) {
  const { rows, rest, line, fault } = splitRows(Buffer.from(text), {
    dialect: { ...PLAIN, ...dialect },
    line: 1,
    isEnd,
  })
  const shown = rows.map((row) => [
    row.line,
    row.nextLine,
    ...row.cells.map((one, i) => (row.quoted?.[i] ? `[${one}]` : one)),
  ])
  return { rows: shown.map((row) => row.join('|')), rest: rest.toString(), line, fault }
}

const CASES: [name: string, text: string, dialect: Partial<Dialect>, rows: string[]][] = [
  ['each line end, and empty lines', 'a,b\r\n\r\nc\r\rd,\n\n,', {}, ['1|2|a|b', '3|4|c', '5|6|d|', '7|8||']],
  ['line ends within quotes', '"a\r\nb\rc\n",d\r\n""\n"\n"', {}, ['1|5|[a\r\nb\rc\n]|d', '5|6|[]', '6|8|[\n]']],
  ['quotes', '5" x,"""a"",",b""\n', {}, ['1|2|5" x|["a",]|b""']],
  ['no quotes', '"a,b"\n', { quotes: 'none' }, ['1|2|"a|b"']],
  ['backslashes as text', 'a\\,"b\\",\\n\n', {}, ['1|2|a\\|[b\\]|\\n']],
  ['characters that end with the byte of a delimiter', 'Ĭ,Ċ😀\n', {}, ['1|2|Ĭ|Ċ😀']],
  ['long and several delimiters', 'a:b::c；d\n', { delimiters: ['::', '；'] }, ['1|2|a:b|c|d']],
  ['spaces', ' a , "b" \n', {}, ['1|2| a | "b" ']],
  ['padding', ' a b ,\t" c " , \n \n" "\n', { isPadded: true }, ['1|2|a b|[ c ]|', '3|4|[ ]']],
  ['padding between tabs', 'a\t\t "b"\t\n', { isPadded: true, delimiters: ['\t'] }, ['1|2|a||[b]|']],
  ["Spark's quotes", '"a\\"\\\\""\\n",b\\,c\n', { quotes: 'backslash' }, ['1|2|[a"\\"\\n]|b\\|c']],
  ['escapes', 'a\\,\\\n\\t,\\N,\\\\N,"\\"""",é,""""\n', MYSQL, ['1|3|[a,\n\t]|\\N|[\\N]|[""]|é|["]']],
  ['control characters', '\\b\\f\\n\\r\\v\\Z\n', MYSQL, ['1|2|[\b\f\n\r\v\x1a]']],
  ['two backslashes within quotes', '"\\\\host"\n', {}, ['1|2|[\\\\host]']],
  ['doubled quotes as text', '\\t""\n', MYSQL, ['1|2|[\t""]']],
  ['CR in rows that end with LF', 'a\rb\n\r\nc；d\n', { ...MYSQL, delimiters: ['；'] }, ['1|3|a\rb', '4|5|c|d']],
  ['LF in rows that end with CR LF', 'a\nb\r\nc', { escapedEnd: '\r\n' }, ['1|3|a\nb', '3|4|c']],
]

for (const [name, text, dialect, rows] of CASES) {
  test(`splits text with ${name}`, () => {
    const found = split(text, dialect)
    assert.deepEqual([found.rows, found.rest, found.fault], [rows, '', null])
  })
}

test('stops before a row that is incomplete or invalid, and returns its text and line', () => {
  const cases: [rest: string, dialect: Partial<Dialect>, fault: string | null][] = [
    ['é,b', {}, null],
    ['é,"b\n', {}, null],
    ['é,b\\\n', MYSQL, null],
    ['"a" ,b\nc\n', {}, 'quote'],
    ['"a" b\n', { isPadded: true }, 'quote'],
    ['C:\\data\n', MYSQL, 'escape'],
    ['"\\N"\n', MYSQL, 'escape'],
  ]
  for (const [rest, dialect, fault] of cases)
    assert.deepEqual(split(`ü\n\n${rest}`, dialect, false), { rows: ['1|2|ü'], rest, line: 3, fault })
})

test("a database's cells that are not UTF-8 keep their bytes", () => {
  const dialect = { ...PLAIN, ...MYSQL }
  const [row] = splitRows(Buffer.from('\xff,a,\xfe\\0\n', 'latin1'), { dialect, line: 1, isEnd: true }).rows
  assert.deepEqual(row!.cells, ['0xff', 'a', '0xfe00'])
  assert.deepEqual(
    [...row!.binary!],
    [
      [0, Buffer.of(0xff)],
      [2, Buffer.of(0xfe, 0)],
    ],
  )
})
