/** How the dialect of a file is found. csv-input.test.ts has whole files. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LineRanges } from '../input/line-ranges.ts'
import { isBlank } from './row.ts'
import { csvRows, type RowOptions } from './rows.ts'

/** Returns the cells of each row. */
async function cellsOf(file: string, options: RowOptions = {}): Promise<(readonly string[])[]> {
  async function* chunks(): AsyncGenerator<Buffer> {
    yield Buffer.from(file, 'latin1')
  }
  const blocks = await Array.fromAsync(csvRows(chunks(), options))
  return blocks.flatMap(({ rows }) => rows.map(({ cells }) => cells))
}

const ESCAPES = { backslashEscapes: true }

test("a database's rows end with CR LF if all do, or if LF would give invalid rows or several widths", async () => {
  for (const [file, rows] of [
    ['1,a\r\n2,b\r\n', '1|a / 2|b'],
    ['1,a\\\nb\r\n', '1|a\nb'],
    ['1,a\nb\r\n', '1|a\nb'],
    ['1,a\n2,b\nc\r\n', '1|a\n2|b\nc'],
    ['1,"a"\r\n2,"b\nc"\r\n', '1|a / 2|b\nc'],
    ['1,a\r\n2,b\n', '1|a\r / 2|b'],
    ['1,a\n2,b\n3\n', '1|a / 2|b / 3'],
  ] as const) {
    const found = await cellsOf(file, { ...ESCAPES, delimiter: ',' })
    assert.equal(found.map((cells) => cells.join('|')).join(' / '), rows, JSON.stringify(file))
  }
})

test('a skipped line has no say in the end of the rows', async () => {
  const rows = await cellsOf('title\n1,a\ntotal\n2,b\n3\n', { ...ESCAPES, ignored: LineRanges.parse('1,3') })
  assert.deepEqual(rows, [['1', 'a'], ['2', 'b'], ['3']])
})

test("a database's file has quotes unless its delimiter is a tab or it has one column, and never has padding", async () => {
  const cases: [file: string, options: RowOptions, cells: string[]][] = [
    ['"a","b"\n', ESCAPES, ['a', 'b']],
    ['"a"\t"b"\n', ESCAPES, ['"a"', '"b"']],
    ['"a"\t"b"\n', { ...ESCAPES, quotes: 'doubled' }, ['a', 'b']],
    ['"a"\t"b"\n', {}, ['a', 'b']],
    ['"a""b",c\n', {}, ['a"b', 'c']],
    ['"a"\n', ESCAPES, ['"a"']],
    ['"a"\n', { ...ESCAPES, delimiter: ',' }, ['a']],
    ['a, b\n', ESCAPES, ['a', ' b']],
    [' a\n', { ...ESCAPES, trim: true }, [' a']],
    [' "a"\n', { trim: true }, ['a']],
    [' "a"\n', {}, [' "a"']],
    ['a,b, "c"\n', { trim: true }, ['a', 'b', 'c']],
  ]
  for (const [file, options, cells] of cases)
    assert.deepEqual(await cellsOf(file, options), [cells], `${file} ${JSON.stringify(options)}`)
})

test('text that is no UTF-8 is an error of its line, wherever the lines end', async () => {
  for (const end of ['\n', '\r\n', '\r'])
    await assert.rejects(cellsOf(['a', 'b', '\xff', ''].join(end)), /Line 3: the text is not UTF-8/)
})

test('a row is blank if all its cells are, unless it is a single cell in quotes', () => {
  const cases: [cells: string[], quoted: boolean[] | undefined, expected: boolean][] = [
    [['', ' '], undefined, true],
    [['', 'a'], undefined, false],
    [[' '], undefined, true],
    [[''], [true], false],
    [['', ''], [true, true], true],
  ]
  for (const [cells, quoted, expected] of cases)
    assert.equal(isBlank({ cells, quoted, line: 1, nextLine: 2 }), expected, JSON.stringify([cells, quoted]))
})

test("PostgreSQL's end marker is no row, and nothing may follow it", async () => {
  for (const file of ['a\n\\\\.\n\\.', 'a\n\\\\.\n\\.\n\n', 'a\r\n\\\\.\r\n\\.\r\n'])
    assert.deepEqual(await cellsOf(file, ESCAPES), [['a'], ['\\.']])
  assert.deepEqual(await cellsOf('a\tb\n\\.\t1\n\\.\n', ESCAPES), [
    ['a', 'b'],
    ['.', '1'],
  ])
  assert.deepEqual(await cellsOf('a\n\\.\n'), [['a'], ['\\.']])
  await assert.rejects(cellsOf('a\n\\.\nb\n', ESCAPES), /Line 2: text follows PostgreSQL's end marker/)
})
