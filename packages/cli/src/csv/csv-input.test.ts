import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { MemoryDisk } from '@ottla/base/disk'
import * as fc from '@ottla/base/testing/fast-check.ts'
import { systemClock } from '@ottla/base/time'
import { runCommand } from '../run.ts'
import { fakeStreams } from '../testing/cli-fixture.ts'
import { csvRows } from './rows.ts'
import { ROW_BYTES_MAX } from './text-blocks.ts'

async function* inChunks(file: string | Buffer, size = Number.POSITIVE_INFINITY): AsyncGenerator<Buffer> {
  const bytes = Buffer.from(file)
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size)
}

async function dryRun(file: string | Buffer, options = '', chunkBytes?: number) {
  let out = ''
  let err = ''
  const streams = fakeStreams({
    input: () => inChunks(file, chunkBytes),
    file: () => inChunks(file, chunkBytes),
    write: (text) => {
      out += text
      return null
    },
    writeError: (text) => {
      err += text
    },
  })
  const { signal } = new AbortController()
  const context = { streams, clock: systemClock, disk: new MemoryDisk(), signal, openClient: () => assert.fail() }
  const code = await runCommand(`produce t --csv --dry-run --quiet --schema none ${options}`.trim().split(' '), context)
  return { code, out, err }
}

async function valuesOf(file: string | Buffer, options = '', chunkBytes?: number): Promise<unknown[]> {
  const { code, out, err } = await dryRun(file, options, chunkBytes)
  assert.deepEqual([code, err], [0, ''], String(file))
  return out.split(/(?<=\n)/).map((line) => JSON.parse(line).value)
}

async function errorOf(file: string | Buffer, options = '', code = 1): Promise<string> {
  const outcome = await dryRun(file, options)
  assert.deepEqual([outcome.code, outcome.out], [code, ''], String(file).slice(0, 200))
  if (code === 1) assert.match(outcome.err, /\nNo record was sent\n$/)
  return outcome.err
}

/** Returns the JSON text of each cell in a file with one column. */
async function converted(cells: readonly string[], options: string): Promise<string[]> {
  const { out, err } = await dryRun(`a\n${cells.join('\n')}\n`, `--delimiter ; ${options}`)
  return err === '' ? Array.from(out.matchAll(/"a":(.*)}}/g), ([, json]) => json!) : [err]
}

const CLEAN = 'id,item\n007,5" disk\n9007199254740993,"€ a,b;\n""c"""\n'
const RECORDS = [
  { id: '007', item: '5" disk' },
  { id: '9007199254740993', item: '€ a,b;\n"c"' },
]
const rowsWith = (delimiter: string, end = '\n'): string =>
  [`id${delimiter}item`, `007${delimiter}5" disk`, `9007199254740993${delimiter}"€ a,b;\n""c"""`, ''].join(end)

test('files as spreadsheets save them give the records of the clean file, wherever their chunks end', async () => {
  const files: [file: string | Buffer, options?: string][] = [
    [CLEAN],
    [CLEAN.trimEnd()],
    ...[';', '\t', '|', ', '].map((delimiter): [string] => [rowsWith(delimiter)]),
    ...['\r\n', '\r', '\n\n', '\n  \n,\r\n', ',\n'].map((end): [string] => [rowsWith(',', end)]),
    [CLEAN.replace('\n', '\r\n')],
    [CLEAN.replace('\n', ',\n')],
    [`,${rowsWith(',', '\n,')}`],
    [`\n;\n${rowsWith(';')}`],
    [CLEAN.replace('id,item', '"id ",item ')],
    [`\ufeff${CLEAN}`],
    [`\ufeff${CLEAN}`, '--encoding windows-1252'],
    [`sep=:\r\n${rowsWith(':')}`],
    [rowsWith('::'), '--delimiter ::'],
    [Buffer.from(`\ufeff${rowsWith('\t', '\r\n')}`, 'utf16le')],
    [Buffer.from(`\ufeff${CLEAN}`, 'utf16le').swap16()],
    [Buffer.from(CLEAN.replace('€', '\x80'), 'latin1'), '--encoding windows-1252'],
    [`"Orders; March\r\r${CLEAN}Total\n`, '--ignore-lines 1 --ignore-lines 7-8'],
    [CLEAN.replace('id,item\n', ''), '--fields id,item'],
    [CLEAN.replace('item', 'id'), '--fields id,item --ignore-lines 1'],
    [CLEAN.replace('007', ' 007 '), '--trim'],
    [gzipSync(CLEAN)],
    [gzipSync(Buffer.from(`\ufeff${CLEAN}`, 'utf16le'))],
    [`\ufeff${CLEAN}`, '--encoding utf-8-sig'],
    [CLEAN.replaceAll('""c""', '\\"c\\"'), '--quotes backslash'],
    ['id,item\n"007","5\\" disk"\n9007199254740993,"€ a,b;\\\n\\"c\\""', '--backslash-escapes'],
    ['id\titem\r\n007\t5" disk\r\n\r\n9007199254740993\t€ a,b;\\n"c"\r\n', '--backslash-escapes'],
  ]
  for (const [file, options] of files)
    for (const size of [1, 7, undefined]) assert.deepEqual(await valuesOf(file, options, size), RECORDS, String(file))
})

test('UTF-16 without a byte order mark needs --encoding, with or without a header', async () => {
  const file = Buffer.from(CLEAN, 'utf16le')
  assert.deepEqual(await valuesOf(file, '--encoding utf-16le'), RECORDS)
  for (const bytes of [file, Buffer.from(file).swap16(), Buffer.from('中,b\n1,2\n', 'utf16le')])
    assert.match(await errorOf(bytes), /Line 1: .*zero bytes.*--encoding utf-16le/)
  assert.match((await dryRun(Buffer.from('1,2', 'utf16le'), '--fields a,b', 1)).err, /zero bytes/)
  assert.deepEqual(await valuesOf('1,\0\n\0,2\n', '--fields a,b', 4), [
    { a: '1', b: '\0' },
    { a: '\0', b: '2' },
  ])
})

test('any table that is written as RFC 4180 says is read back, with the line of each row', async () => {
  const cell = fc.string({ unit: fc.constantFrom('a', 'é', ' ', '"', ',', ';', '\n', '\r\n'), maxLength: 5 })
  const table = fc.array(fc.tuple(cell, fc.constant('x'), cell), { maxLength: 8 })
  const form = fc.tuple(fc.constantFrom(',', ';', '\t'), fc.constantFrom('\n', '\r\n', '\r'), fc.nat(30))
  const property = fc.property(table, form, async (rows, [delimiter, end, size]) => {
    const quoted = (text: string): string => (/[",;\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text)
    let file = ''
    const expected = [['a', 'b', 'c'], ...rows].map((cells) => {
      const line = file.split(/\r\n|\r|\n/).length
      file += cells.map(quoted).join(delimiter) + end
      const marks = cells.map((text) => quoted(text) !== text)
      return { cells: [...cells], quoted: marks, line, nextLine: file.split(/\r\n|\r|\n/).length }
    })
    const blocks = await Array.fromAsync(csvRows(inChunks(file, size + 1), {}))
    assert.deepEqual(
      blocks
        .flatMap((block) => block.rows)
        .map((row) => ({ ...row, quoted: row.cells.map((_, i) => row.quoted?.[i] === true) })),
      expected,
    )
  })
  await fc.assert(property, { numRuns: 100 })
})

test('the end of a chunk decides neither the delimiter nor the number of a line', async () => {
  const values = await valuesOf('name;price, net\nx;1,5\ny;2\n', '', 1)
  assert.deepEqual(values.at(-1), { name: 'y', 'price, net': '2' })
  assert.deepEqual(await valuesOf('a\nsep=x\n', '', 1), [{ a: 'sep=x' }])
  assert.match((await dryRun('a,b\n"x",y\n\n\nz\n', '', 12)).err, /^ottla: Line 5: /)
})

test('unusual names and cells are kept', async () => {
  const cases: [file: string, value: string][] = [
    ['__proto__,constructor\na,\n', '{"__proto__":"a","constructor":""}'],
    ['"Net\nprice",b\nx,Joe "Big"\n', String.raw`{"Net\nprice":"x","b":"Joe \"Big\""}`],
    ['"",a,b\n1,x,y\n', '{"":"1","a":"x","b":"y"}'],
    [',a\n0,x\n', '{"":"0","a":"x"}'],
    [',a,b\nDE,x,y\n', '{"":"DE","a":"x","b":"y"}'],
    ['id;"Name, first"\n1;"Doe, J"\n', '{"id":"1","Name, first":"Doe, J"}'],
    ['5" disks;price, net\nx;y\n', String.raw`{"5\" disks":"x","price, net":"y"}`],
    ['a,b\n=1+1,="007"\n', String.raw`{"a":"=1+1","b":"=\"007\""}`],
    ['-\nx\n', '{"-":"x"}'],
    ['name\n\n""\n', '{"name":""}'],
    ['name;price, net\nx;y\n', '{"name":"x","price, net":"y"}'],
    ['a,,b\nx,,y\n', '{"a":"x","b":"y"}'],
  ]
  for (const [file, value] of cases)
    assert.deepEqual(await dryRun(file), { code: 0, out: `{"value":${value}}\n`, err: '' })
})

test('a file that is no table is rejected with the line and the remedy', async () => {
  const cases: [file: string | Buffer, message: RegExp][] = [
    [`Orders\n\n${CLEAN}`, /Line 3: the row has 2 cells.*\nIf line 3 is the header.* --ignore-lines 1-2\n/],
    [`Orders\n${rowsWith(';')}`, /If line 2 is the header.* --ignore-lines 1\n/],
    [`Orders, March\n${rowsWith(';')}`, /If line 2 is the header/],
    [`Orders,\n${CLEAN}`, /Line 2: column 2 has "item", but no name.*\nIf line 2 is the header/],
    ['a,b,a\n1,2,3\n', /Line 1: two columns are named "a".*--fields/],
    [`${CLEAN}\ufeffITEM,id\nx,1\n`, /Line 5: the row is a header. Its columns differ/],
    [`${CLEAN}id,item,coupon\n1,x,\n`, /Line 5: the row is a header/],
    [`${CLEAN}\ufeff"id","item"\n1,x\n`, /Line 5: the row is a header. To skip it, add --ignore-lines 5/],
    [`${CLEAN}id,price\n1,2\n`, /Line 5: the row is a header. Its columns differ/],
    [`,Orders\n${CLEAN}`, /Line 2: column 1 has "id", but no name/],
    [',a,b\n,1,2\nx,3,4\n', /Line 3: column 1 has "x", but no name/],
    [`${CLEAN}1\n`, /Line 5: the row has 1 cell, but the header in line 1 has 2/],
    ['id,name,note\n1,a,\n2,Smith, J,\n', /Line 3: the row has 4 cells.*\nPut quotes/],
    ['id,name,note\n2,Smith, J,\n1,a,\n', /Line 2: the row has 4 cells, but the header in line 1 has 3.\nPut quotes/],
    ['a,b\n1,2,\n3,4,,\n', /Line 3: the row has 4 cells, but line 2 has 3/],
    ['a, b\n  \n\t\n1\n', /Line 4: the row has 1 cell/],
    ['a,b\n1,"x\n2,y\n', /Line 2: a quote is not closed/],
    ['a,b\r\n\r\n1,"x\r\n2,"y z"\r\n', /Line 3: a cell is not closed/],
    [String.raw`a,b${'\n'}1,"say \"hi\" now"`, /Line 2: .*write a quote twice/],
    ['a,b\nx,"Big" Joe\n', /Line 2: .*text after its closing quote.*--quotes none/],
    ['"a,b\n1,2\n', /Line 1: a quote is not closed/],
    ['name;price, net\nx;1,5\n', /Line 1: the delimiter may be "," or ";".*--delimiter/],
    ['price\n1,5\n', /Line 2: .*one column.*--delimiter/s],
    [Buffer.from('a,b\r1,2\r3,\xe9\r', 'latin1'), /Line 3: the text is not UTF-8.*--encoding windows-1252/],
    [String.raw`a,b${'\n'}1,"27\" disk"`, /--quotes backslash.*--backslash-escapes.*--quotes none/],
    ['a\tb\n1\tx\\\ty\n', /has 2. If the file escapes with backslashes/],
    ['a,b\n1,2\n"x\ny"\n', /skip the row with --ignore-lines 3-4\n/],
    [gzipSync(CLEAN).subarray(0, -9), /gzip input is damaged/],
    [Buffer.from('504b03041400', 'hex'), /workbook or an archive/],
  ]
  for (const [file, message] of cases) assert.match(await errorOf(file), message)
  assert.match(await errorOf(CLEAN, '--fields id,item'), /Line 1: the row is a header/)
  assert.match(await errorOf(CLEAN, '--key-field nr'), /no column "nr". The columns are "id", "item"/)
})

test('a line without an end is rejected at the limit', async () => {
  assert.match(await errorOf(`a,b\n${'x'.repeat(ROW_BYTES_MAX + 1)}`), /Line 2: the line is longer than 8/)
})

test('a quote that the header never closes is rejected at the limit, without reading the rest', async () => {
  async function* chunks(): AsyncGenerator<Buffer> {
    yield Buffer.from(`"${`${'x'.repeat(1023)}\n`.repeat(ROW_BYTES_MAX / 1024)}`)
    assert.fail('The rest was read')
  }
  await assert.rejects(Array.fromAsync(csvRows(chunks(), { delimiter: ',' })), /a quote is not closed within 8/)
})

test('a cell may have the name of its column, unless that column has only figures', async () => {
  assert.equal((await valuesOf('key,value\nretries,3\nmode,fast\nsort_by,value\n')).length, 3)
  assert.match(await errorOf('key,value\nretries,3\nwait,5\nname,value\n'), /Line 4: the row is a header/)
})

test('a row that only looks odd is loaded, with a warning', async () => {
  const cases: [file: string, rows: number, warning: RegExp][] = [
    ['Report,March\nid,item\n1,x\n2,y\n', 3, /If line 2 is the header, skip the title .* --ignore-lines 1\n/],
    ['a,b,c\nx,y,z\na,b,d\n', 2, /Line 3 looks like a second header/],
    ['field,old,new,user\nprice,10,12,ann\nrole,admin,user,bob\n', 2, /Line 3 looks like a second header/],
    [',0\n0,apple\n1,pear\n', 2, /Line 1 is read as the header/],
    ['a,b\nx,1,\ny,2,\n', 2, /Line 2 has more cells than there are names/],
    ['x,1\ny,2\n', 1, /Line 1 is read as the header.*--fields/],
    ['a,b\nx, y\nx, z\n', 2, /Line 2: the spaces .* "b" are kept.*--trim/],
    ['a, b,c\nx, y,z\n', 1, /the spaces .* are kept/],
    ['a,b\n', 0, /a header, but no rows/],
    ['', 0, /has no rows/],
  ]
  for (const [file, rows, warning] of cases) {
    const { code, out, err } = await dryRun(file)
    assert.deepEqual([code, out.split('\n').length - 1, err.split('Warning').length - 1], [0, rows, 1], file)
    assert.match(err, warning)
  }
})

test('a key is the value of its field, and an empty cell is no key', async () => {
  const { out } = await dryRun(
    'Order ID,n,x\n007,01,a\n,n/a,b\n',
    '--key-field order_id --number-fields n --ignore-fields x --null-marker n/a',
  )
  assert.equal(out, '{"key":"007","value":{"Order ID":"007","n":1}}\n{"value":{"Order ID":"","n":null}}\n')
})

test('a key may be omitted from the value, and an option never picks one of two similar columns', async () => {
  const { out } = await dryRun('id,ID,n\n1,2,3\n', '--key-field ID --ignore-fields ID')
  assert.equal(out, '{"key":"2","value":{"id":"1","n":"3"}}\n')
  assert.match(await errorOf('id,ID,n\n1,2,3\n', '--key-field Id'), /there is no column "Id"/)
})

test('the null marker of a database needs no escaping', async () => {
  assert.deepEqual(await valuesOf('a,b\n\\N,x\n', '--null-marker \\N'), [{ a: null, b: 'x' }])
})

test('a row that fits the table is data, whatever its words', async () => {
  for (const rows of ['x,1\ny,2\nTotal,3', ',kg\nx,1\ny,2', 'x,y\nz,1\n2,w', 'x,2024-03-01T10:00Z\n1,y\n2,z'])
    assert.equal((await valuesOf(`a,b\n${rows}`)).length, 3)
  assert.equal((await valuesOf('x,y\nz,1\nv,2\n', '--fields a,b')).length, 3)
})

test('a word in a column of numbers names the way to skip its row', async () => {
  const errorIn = (rows: string) => errorOf(`a,b\n${rows}`, '--number-fields a')
  assert.match(await errorIn('1,2\nTotal,2\n'), /units or totals, skip it with --ignore-lines 3\n/)
  assert.match(await errorIn('kg,"m\ns"\n1,2\n'), /units or totals, skip it with --ignore-lines 2-3\n/)
  assert.doesNotMatch(await errorIn('5 kg,2\n'), /--ignore-lines/)
})

test('a title is suspected only near the top, and not above a row that is too short', async () => {
  assert.match(await errorOf('Orders,March\nby,day\nid,item,price\n'), /If line 3 is the header/)
  for (const rows of ['x,y\nz\n', `${'x,y\n'.repeat(20)}x,y,z\n`])
    assert.match(await errorOf(`a,b\n${rows}`), /in line 1 has 2\.\n(Add|Put)/)
  assert.match((await dryRun('Report,March\nid,item\n1,x\n2,y\n')).err, /figures\. If line 2 is the header/)
})

test('a file with one column keeps its spaces without --trim, and has no other delimiter', async () => {
  assert.deepEqual(await valuesOf('a\n "x" \n', '--trim'), [{ a: 'x' }])
  assert.equal((await dryRun('a\n x\n')).out, '{"value":{"a":" x"}}\n')
  assert.match(await errorOf('a\nx;y\n', '--delimiter ;'), /Line 2: the row has 2 cells/)
})

test('numbers keep every digit', async () => {
  const numbers = (cells: string[], options = '') => converted(cells, `--number-fields a ${options}`)
  assert.deepEqual(
    await numbers(['9007199254740993', '+007', '.50', '−1,209.49', "1'209", '1.20949E+03', '5e-3', '1e99', '１２.５']),
    ['9007199254740993', '7', '0.50', '-1209.49', '1209', '1209.49', '0.005', '1e99', '12.5'],
  )
  assert.deepEqual(await numbers(['1.209', '1,209', '1\u00a0209,5'], '--decimal comma'), ['1209', '1.209', '1209.5'])
  assert.deepEqual(await numbers(['1.209', '1,209'], '--decimal point'), ['1.209', '1209'])
  assert.deepEqual(await numbers(['1.209', '0.209']), ['1.209', '0.209'])
  assert.deepEqual(await numbers(['(1.209,49)', '3,25-'], '--decimal comma'), ['-1209.49', '-3.25'])
  assert.match(`${await numbers(['$5'])}`, /without units or currency signs/)
  assert.match(`${await numbers(['#DIV/0!'])}`, /--null-marker/)
  for (const cell of ['1.209', '1,209', '(1.209)'])
    assert.match(`${await numbers(['5', cell])}`, /Line 3: .*--decimal point or/)
  for (const cell of ['12,5', '1.209,49', '1.209.000']) assert.match(`${await numbers([cell])}`, /add --decimal comma/)
  assert.match(`${await numbers(['9.49'], '--decimal comma')}`, /not a number with a decimal comma/)
  for (const cell of ['(-5)', '-5-', '(5', '5 kg', '5%', '0x10', '1 2', '-', '.', 'e5', 'NaN', '10²'])
    assert.match(`${await numbers([cell])}`, /Line 2: .* in column "a" is not a number like/)
})

test('another column proves the decimal point only in a file with commas', async () => {
  assert.deepEqual(await valuesOf('a,b\n1.209,2.5\n', '--number-fields a,b'), [{ a: 1.209, b: 2.5 }])
  assert.match(await errorOf('a;b\n1.209;2.5\n', '--number-fields a,b'), /"1.209" in column "a" may have/)
})

test('times become ISO 8601, and neither their order nor their zone is guessed', async () => {
  const berlin = '--time-zone Europe/Berlin'
  const auckland = '--time-zone Pacific/Auckland'
  const cases: [cell: string, options: string, expected: string | RegExp][] = [
    ['2024-03-01T23:30:00.123456789Z', '', '2024-03-01T23:30:00.123456789Z'],
    ['2024-03-02 05:00+05:30', berlin, '2024-03-01T23:30:00Z'],
    ['2024-03-01 18:30:00 -0500', '', '2024-03-01T23:30:00Z'],
    ['20240301T233000Z', '', '2024-03-01T23:30:00Z'],
    ['2024/3/1', '--date-format dmy', '2024-03-01'],
    ['Mar 1, 2024', '', '2024-03-01'],
    ['1 March 2024', '', '2024-03-01'],
    ['01-Mar-69', '--date-format dmy', '1969-03-01'],
    ['Fri, 01 Mar 2024 23:30:00 GMT', '', '2024-03-01T23:30:00Z'],
    ['1890-01-01 00:53:28+00:53:28', '', '1890-01-01T00:00:00Z'],
    ['01032024', '--date-format dmy', '2024-03-01'],
    ['20120301', '--date-format dmy', /is not a date or time/],
    ['20240301', '--date-format ymd', '2024-03-01'],
    ['01.03.24 23:30', `--date-format dmy ${berlin}`, '2024-03-01T22:30:00Z'],
    ['7/1/2024 12:05 AM', `--date-format mdy ${berlin}`, '2024-06-30T22:05:00Z'],
    ['7/1/2024 12:05:01 pm', '--date-format mdy --time-zone UTC', '2024-07-01T12:05:01Z'],
    ['2024-03-31 03:00', berlin, '2024-03-31T01:00:00Z'],
    ['2024-03-31 01:59', berlin, '2024-03-31T00:59:00Z'],
    ['1709335800', '--date-format unix', '2024-03-01T23:30:00Z'],
    ['-1', '--date-format unix-ms', '1969-12-31T23:59:59.999Z'],
    ['1709335800000', '--date-format unix', /not between the years/],
    ['01/03/24', '', /--date-format dmy, mdy or ymd/],
    ['45352', '', /is a number.*--date-format unix/],
    ['2024-03-01 23:30', '', /has no time zone.*--time-zone/],
    ['2024-03-31 02:30', berlin, /does not exist in Europe\/Berlin/],
    ['2024-10-27 02:30', berlin, /occurs twice.*--repeated-hour/],
    ['2024-10-27 02:30', `${berlin} --repeated-hour earlier`, '2024-10-27T00:30:00Z'],
    ['2024-10-27 02:30', `${berlin} --repeated-hour later`, '2024-10-27T01:30:00Z'],
    ['2024-03-31 02:30', `${berlin} --repeated-hour later`, /does not exist/],
    // Auckland's clocks change on the day before in UTC, and those of Nuuk on the day after.
    ['2024-09-29 01:59', auckland, '2024-09-28T13:59:00Z'],
    ['2024-09-29 03:00', auckland, '2024-09-28T14:00:00Z'],
    ['2024-09-29 02:30', auckland, /does not exist/],
    ['2024-04-07 01:59', auckland, '2024-04-06T12:59:00Z'],
    ['2024-04-07 02:30', `${auckland} --repeated-hour later`, '2024-04-06T14:30:00Z'],
    ['2021-03-27 23:00', '--time-zone America/Nuuk', '2021-03-28T01:00:00Z'],
    ['2023-02-29', '', /not a day of the calendar/],
    ['13/01/2024', '--date-format mdy', /not a day of the calendar/],
    ['2024-03-01 24:00Z', '', '2024-03-02T00:00:00Z'],
    ['2024-03-01 24:01Z', '', /no valid time of day/],
    ['2024-03-01 10:00 EST', berlin, /is not a date or time/],
  ]
  for (const [cell, options, expected] of cases) {
    const [result] = await converted([cell], `--time-fields a ${options}`)
    if (typeof expected === 'string') assert.equal(result, `"${expected}"`)
    else assert.match(result!, expected)
  }
})

test('an option that would have no effect is rejected', async () => {
  for (const options of [
    '--json',
    '--repartition',
    '-K :',
    '--decimal comma',
    '--time-zone UTC',
    '--encoding raw',
    '--ignore-lines 3-2',
    '--ignore-lines x',
    '--fields a,a',
    '--key-field id,item',
    '--time-fields id --time-zone Mars',
    '--protobuf-json',
    '--bytes hex',
    '--time-fields id --repeated-hour later',
  ])
    await errorOf(CLEAN, options, 2)
})

/** Returns the cells of the column `s`, and what was printed as a warning. */
async function textsOf(file: string | Buffer, options: string, chunkBytes?: number) {
  const { out, err } = await dryRun(file, options, chunkBytes)
  return {
    texts: out
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line).value.s),
    err,
  }
}

test('the quotes decide what is null if a file has both forms, however late the second comes', async () => {
  const cases: [rows: string, options: string, texts: unknown[]][] = [
    ['1,\n2,x\n3,""', '', [null, 'x', '']],
    ['1,""\n,x\n,', '', ['', 'x', null]],
    ['1,\n2,x\n,', '', ['', 'x']],
    ['"1","",\n"2","x",', '', ['', 'x']],
    ['1,\n2,""', '--nulls any', ['', '']],
    ['1,\n2,x', '--nulls unquoted', [null, 'x']],
    ['1,"NA"\n2,\n3,NA', '--null-marker NA', ['NA', '', null]],
    ['1,"NA"\n2,\n3,NA\n4,""', '--null-marker NA', ['NA', null, null, '']],
    ['"1","NA"\n"2","x"', '--null-marker NA', [null, 'x']],
    ['1,NULL\n2,n/a', '--null-marker NULL --null-marker n/a', [null, null]],
  ]
  for (const [rows, options, texts] of cases) {
    const file = `id,s${rows.endsWith('",') ? ',' : ''}\n${rows}\n`
    for (const size of [1, undefined])
      assert.deepEqual(await textsOf(file, `--file /f ${options}`, size), { texts, err: '' }, rows)
  }
})

test('a pipe reads quotes as a file does, or fails if it has misread earlier rows', async () => {
  const file = 'id,s\n1,\n2,""\n'
  assert.deepEqual(await textsOf(file, ''), { texts: [null, ''], err: '' })
  assert.deepEqual(await textsOf(file, '--nulls unquoted', 1), { texts: [null, ''], err: '' })
  assert.deepEqual(await textsOf('id,s\n10,x\n1,\n2,""\n', '', 10), { texts: ['x', null, ''], err: '' })
  assert.match((await textsOf(file, '', 1)).err, /^ottla: The rows from line 3 on .*add --nulls unquoted\. /)
  assert.match((await textsOf(file, '--null-marker NA', 1)).err, /add --nulls unquoted --null-marker ''/)
  assert.match((await textsOf('id,s\n,\n10,x\n1,\n2,""\n', '', 12)).err, /^ottla: The rows from line 4 on/)
})

test('a preview shows the timestamp that a column gives', async () => {
  const { out } = await dryRun('id,at\n1, 1709251200 \n', '--timestamp-field at --date-format unix --ignore-fields at')
  assert.equal(out, '{"value":{"id":"1"},"timestamp":"2024-03-01T00:00:00.000Z"}\n')
  assert.match(await errorOf('id,at\n1,soon\n', '--timestamp-field at'), /Line 2: "soon" in column "at" is not a date/)
  assert.match(await errorOf('id,at\n1,2\n', '--timestamp-field id,at', 2), /takes one column/)
})

test('a row of empty cells in quotes shows that quotes have a meaning', async () => {
  assert.deepEqual(await textsOf('id,s\n1,\n"",""\n', '--file /f'), { texts: [null, ''], err: '' })
})

test('NA without quotes among texts that have them needs an option, and is a country otherwise', async () => {
  const ofR = '"id","s"\n1,NA\n2,"Ada"\n3,"NA"\n'
  for (const source of ['', '--file /f']) {
    for (const file of [ofR, '"id","s"\n1,NA\n2,7\n', 'id,s\n1,NULL\n2,"Ada"\n'])
      for (const size of [1, undefined])
        assert.match((await textsOf(file, source, size)).err, /^ottla: Line 2: .* no quotes.*--null-marker N\w+ /, file)
    const cases: [file: string, options: string, texts: unknown[]][] = [
      [ofR, '--null-marker NA --nulls unquoted', [null, 'Ada', 'NA']],
      [ofR, '--nulls any', ['NA', 'Ada', 'NA']],
      ['id,s\n1,NA\n', '', ['NA']],
      ['id,s\n"1,5",NA\n"007","Korea, South"\n', '', ['NA', 'Korea, South']],
      ['"id","s"\n1,NA\n2,AT\n', '', ['NA', 'AT']],
      ['"id","s"\n1,"NA"\n', '', ['NA']],
    ]
    for (const [file, options, texts] of cases)
      assert.deepEqual(await textsOf(file, `${source} ${options}`.trim()), { texts, err: '' }, file)
  }
})

test('backslashes escape only on request, and a file that seems to need it gets a warning', async () => {
  const rows = ['\\N', '\\\\N', '', 'C:\\\\temp', 'a\\tb\\\tc\\\n\r\\0', '"Heat", the film']
  const file = `id\ts\n${rows.map((row, i) => `${i}\t${row}\n`).join('')}`
  const texts = [null, '\\N', '', 'C:\\temp', 'a\tb\tc\n\r\0', '"Heat", the film']
  for (const size of [1, undefined])
    assert.deepEqual(await textsOf(file, '--backslash-escapes', size), { texts, err: '' })
  assert.match(await errorOf(`${file}7\n`, '--backslash-escapes'), /Line 10: the row has 1 cell/)
  assert.match(await errorOf('id,s\n1,C:\\data\n', '--backslash-escapes'), /no known escape.*--quotes backslash/)
  assert.match(await errorOf(Buffer.from('id,s\n1,\xff\n', 'latin1'), '--backslash-escapes'), /"s" is not UTF-8/)
  assert.match((await textsOf('id\ts\n1\t"x"\n', '--backslash-escapes')).err, /quotes around .* --quotes backslash/)
  for (const [row, options] of [
    ['\\N', ''],
    ['a\\"b', ''],
    ['a\\nb', '--null-marker \\N'],
  ] as const)
    assert.match((await textsOf(`id,s\n1,${row}\n`, options)).err, /backslashes .* are kept.*--backslash-escapes/)
  for (const options of ['', '--quotes backslash'])
    assert.deepEqual(await textsOf('id,s\n1,C:\\temp\n', options), { texts: ['C:\\temp'], err: '' })
  assert.deepEqual(await textsOf('id\ts\n1\t"Heat", it\n', '--quotes none'), { texts: ['"Heat", it'], err: '' })
})

test("MySQL's rows may end with CR LF and contain LF, or end with LF and contain CR", async () => {
  for (const [file, texts] of [
    ['1,"a\nb"\r\n2,"c"\r\n', ['a\nb', 'c']],
    ['1\ta\nb\r\n2\tc\r\n', ['a\nb', 'c']],
    ['1\ta\r\n2\tb\n', ['a\r', 'b']],
    ['1\ta\n2\tb\r\n', ['a', 'b\r']],
  ] as const)
    assert.deepEqual(await textsOf(file, '--backslash-escapes --fields id,s'), { texts, err: '' })
})

test('a row of only NULL and the empty string shows that the quotes decide', async () => {
  const [blank, filled] = [
    { a: '', b: null },
    { a: 'x', b: 'y' },
  ]
  assert.deepEqual(await valuesOf('a,b\n"",\nx,y\n', '--file f'), [blank, filled])
  assert.deepEqual(await valuesOf('a,b\nx,y\n"",\n', '--file f', 1), [filled, blank])
  assert.deepEqual(await valuesOf('"a","b"\n"x","y"\n"",""\n,\n', '--file f'), [filled])
})

test('the remedy for a bad row keeps the lines that the run has skipped', async () => {
  for (const options of ['', ' --file f'])
    assert.match(await errorOf('a,b\n1,2\n3,4\n5\n', `--ignore-lines 2-3${options}`), /--ignore-lines 2-3,4\n/)
})

test("an encoding may have Python's name, and its rare characters are those of the Encoding Standard", async () => {
  for (const [name, hex, text] of [
    ['cp932', '955c', '表'],
    ['cp936', 'b1ed', '表'],
    ['latin-1', 'e9', 'é'],
    ['ISO8859_15', 'a4', '€'],
    ['euc_kr', 'b0a1', '가'],
    ['windows-949', '8c63', '똠'],
    ['big5-hkscs', '9def', '嘅'],
  ]) {
    const file = Buffer.concat([Buffer.from('id,s\n1,'), Buffer.from(hex!, 'hex')])
    assert.deepEqual(await textsOf(file, `--encoding ${name}`, 1), { texts: [text], err: '' })
  }
})
