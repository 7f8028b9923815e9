import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NotFoundError } from '../exit-codes.ts'
import { UsageError } from './arguments.ts'
import { nameCell, offsetsFile, offsetsFileWithTimes, parseOffsetsFile } from './offsets-file.ts'

const EXPECTED = [
  { topic: 'a-long.name-of-a-topic-here', partition: 0, offset: 12 },
  { topic: 'b', partition: 1, offset: 0 },
]

test("parses a file from Kafka's --export, with quoted names and a group column", () => {
  assert.deepEqual(parseOffsetsFile('"a-long.name-of-a-topic-here",0,12\nb,1,0\n', 'g'), EXPECTED)
  const groups = 'g,"a-long.name-of-a-topic-here",0,12\nother,c,5,7\n"g",b,1,0\n'
  assert.deepEqual(parseOffsetsFile(groups, 'g'), EXPECTED)
  assert.deepEqual(parseOffsetsFile('"a ""b"", c",b,1,0', 'a "b", c'), [EXPECTED[1]])
  assert.throws(() => parseOffsetsFile(groups, 'h'), NotFoundError)
  assert.throws(() => parseOffsetsFile(groups, 'h'), /no offsets for group "h", only for "g", "other"/)
})

test('parses a CSV file exported from a spreadsheet', () => {
  const files = [
    'a-long.name-of-a-topic-here;0;12\r\nb;1;0\r\n',
    'Topic\tPartition\tOffset\n a-long.name-of-a-topic-here\t0\t12\n\t\t\nb\t1\t0\n',
    'GROUP,TOPIC,PARTITION,NEW-OFFSET\ng,a-long.name-of-a-topic-here,0,12\ng,b,1,0\n',
    'offset,topic,partition\n12.0,"a-long.name-of-a-topic-here",0\n0,b,1',
    '\n"a-long.name-of-a-topic-here","0","12",,\r"b" , 1 , 0 ,,\r',
  ]
  for (const file of files) assert.deepEqual(parseOffsetsFile(file, 'g'), EXPECTED, file)
})

test('rejects an ambiguous row and reports its line number', () => {
  const wrong: [string, RegExp][] = [
    ['a,0,1\nb,0', /^Line 2: "b,0" is not topic,partition,offset/],
    ['a,0,1\n\nb,0,1.2E+11', /^Line 3: "1.2E\+11" is not a whole number/],
    ['a,0,"1,234"', /^Line 1: "1,234" is not a whole number/],
    ['a,0,1\na,0,2', /^Line 2: "a-0" already has an offset on line 1/],
    ['g,a,0,1,2', /^Line 1: /],
    ['"a,0,1', /^Line 1: /],
    ['a,0,1\nÃ¼,0,1', /^Line 2: "Ã¼" is not a topic name/],
    ['\n', /has no offsets/],
  ]
  for (const [file, message] of wrong)
    assert.throws(
      () => parseOffsetsFile(file, 'g'),
      (error) => error instanceof UsageError && message.test(error.message),
      file,
    )
})

test('an offsets file with timestamps round-trips', () => {
  const rows = [
    { topic: 'a', partition: 0, offset: 12, nextMs: 1_797_899_469_655, lastMs: null },
    { topic: 'a', partition: 1, offset: 7, nextMs: null, lastMs: 1_797_899_469_000 },
    { topic: 'b', partition: 0, offset: 0, nextMs: null, lastMs: null },
  ]
  assert.deepEqual(
    parseOffsetsFile(offsetsFileWithTimes(rows), 'g'),
    rows.map(({ nextMs, lastMs, ...place }) => ({ ...place, times: { nextMs, lastMs } })),
  )
})

test("a name gets an apostrophe only if it may be a harmful formula, because Kafka's tool does not strip it", () => {
  const offsets = ['-orders', 'a-b'].map((topic) => ({ topic, partition: 0, offset: 5 }))
  assert.equal(offsetsFile(offsets), '-orders,0,5\na-b,0,5\n')
  for (const name of ['-A1', '--', '-1.5', '@shop/billing', '+eu:账单', 'a -b', ' -b'])
    assert.equal(nameCell(name), name)
  for (const name of ['=1+1', '-SUM(1)', "+cmd|'/c calc'!A0", '@f(x)']) assert.equal(nameCell(name), `'${name}`)
  assert.equal(nameCell('x;=f(1,2)'), `"x;'=f(1,2)"`)
  for (const group of ['=g', "'=g"]) {
    const text = `${group},-orders,0,5\n${group},a-b,0,5\nh,a-b,0,9`
    assert.deepEqual(parseOffsetsFile(text, '=g'), offsets, text)
  }
})
