/**
 * Reads files with the SQL statement that the guide of 1.0.0 gave, which is in users' scripts. Each gives the right
 * values, or a message with the cause and no row.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import type { ManualPage } from '../../support/manual-page.ts'

const STATEMENT = `ottla sql "from (select strptime(coalesce(placed, 'no time'), '%Y-%m-%dT%H:%M:%SZ')::timestamptz as placed,
    trim(country) as country, cents::double as cents
    from read_csv('orders.csv', header = true, skip = 0, all_varchar = true, quote = chr(34), escape = chr(34), comment = '')
    where concat(placed, country, cents) <> '')
  select * replace (strftime(placed, '%Y-%m-%dT%H:%M:%S.%gZ') as placed)
  where if(year(placed) < 100, error('A year has two digits: use %y'), true) order by placed" --format jsonl`
const HEADER = 'placed,country,cents\n'
const TIME = '2024-03-01T23:30:00Z'
/** More rows than DuckDB samples. */
const MANY = HEADER + '2024-02-01T10:00:00Z,DE,10\n'.repeat(30_000)
const GERMAN = 'Placed;Country;Cents;\r\n01.03.24 23:30; Österreich ;1.209,49;\r\n;;;\r\n'
const DECIMAL_COMMA = String.raw`replace(regexp_replace(cents, '\.(\d{3})\b', '\1', 'g'), ',', '.')::double`
const THOUSANDS_COMMA = String.raw`regexp_replace(cents, ',(\d{3})\b', '\1', 'g')::double`

const REJECTED: readonly [file: string | Buffer, cause: RegExp][] = [
  [`${HEADER}2024-03-01 00:30:00,DE,1\n`, /"2024-03-01 00:30:00" according to format/],
  [`${HEADER}#####,DE,1\n${TIME},DE,1\n`, /"#####"/],
  [`${MANY}${TIME.slice(2)},DE,1\n`, /two digits/],
  [`${MANY},Total,300000\n`, /"no time"/],
  [`${MANY}${TIME},DE,"9,49"\n`, /'9,49'/],
  [`${MANY}${TIME},DE,9,49\n`, /Line: 30002/],
  // Two exports in one file. DuckDB would take the first for a preamble.
  [`${HEADER}${TIME},DE,1\nplaced,country,cents,coupon\n${`${TIME},FR,2,\n`.repeat(100)}`, /"placed"|sniffing/],
  [Buffer.from(GERMAN, 'latin1'), /not utf-8 encoded/],
]

export async function readCsvFiles(page: ManualPage): Promise<void> {
  const withOption = (option: string) => STATEMENT.replace("'orders.csv'", `$&, ${option}`)
  const read = async (file: string | Buffer, script: string) => {
    writeFileSync(page.directory.of('orders.csv'), file)
    const rows = (await page.shell(script)).trim().split('\n')
    const { placed, country, cents } = JSON.parse(rows.at(-1)!)
    // Without a zone, `new Date` would take the reader's. A schema's timestamp needs ISO 8601.
    assert.equal(placed, new Date(TIME).toISOString())
    return [rows.length, country, cents]
  }
  const odd = `\ufeff${MANY}${TIME},"Korea, ""South""",9.49\n\n`.replaceAll('\n', '\r\n')
  assert.deepEqual(await read(odd, STATEMENT), [30_001, 'Korea, "South"', 9.49])

  const inGerman = withOption("encoding = 'latin-1'")
    .replace(/%Y[^']+/, '%d.%m.%y %H:%M')
    .replace('cents::double', DECIMAL_COMMA)
  assert.deepEqual(await read(Buffer.from(GERMAN, 'latin1'), inGerman), [1, 'Österreich', 1209.49])
  const withPoint = Buffer.from(GERMAN.replace('1.209,49', '9.49'), 'latin1')
  assert.deepEqual(await read(withPoint, inGerman), [1, 'Österreich', 9.49])

  const inEnglish = STATEMENT.replace('cents::double', THOUSANDS_COMMA)
  assert.deepEqual(await read(`${HEADER}${TIME},US,"1,001,209.49"\n`, inEnglish), [1, 'US', 1_001_209.49])

  const titled = `\ufeffOrders\nMarch\n${HEADER}2024-03-02 00:30:00+01:00,日本,\n`.replaceAll(',', '\t')
  const inUtf16 = withOption("encoding = 'utf-16'")
    .replace('skip = 0', 'skip = 2')
    .replace(/%Y[^']+/, '%Y-%m-%d %H:%M:%S%z')
  assert.deepEqual(await read(Buffer.from(titled, 'utf16le'), inUtf16), [1, '日本', null])

  for (const [file, cause] of REJECTED) {
    writeFileSync(page.directory.of('orders.csv'), file)
    assert.match(await page.shell(`${STATEMENT} > rows`, { exitCode: 1 }), cause)
    assert.equal(readFileSync(page.directory.of('rows'), 'utf8'), '')
  }
}
