import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type NullOptions, NullRule } from './nulls.ts'

/** Observes rows of cells as they are written, and adopts what they show. The third column has no name. */
function ruleAfter(options: NullOptions, ...lines: string[]) {
  const rule = new NullRule(options)
  const changes = lines.map((line) => {
    const written = line.split(',')
    const quoted = written.map((cell) => cell.startsWith('"'))
    const cells = written.map((cell) => cell.replaceAll('"', ''))
    rule.observe({ cells, quoted: quoted.includes(true) ? quoted : undefined, line: 1, nextLine: 2 }, ['a', 'b', null])
    return rule.adopt()
  })
  return { rule, changes }
}

const meaningsOf = (rule: NullRule) =>
  ['', '""', 'NA', '"NA"', ' NA', '\\N']
    .map((cell) => rule.meaningOf(cell.replaceAll('"', ''), cell[0] === '"'))
    .join(' ')
const [NA, DATABASE] = [{ nullMarker: ['NA'] }, { nullMarker: ['\\N'] }]

for (const [name, options, lines, meanings, adopted] of [
  ['a spreadsheet', {}, [',x'], 'blank blank value value value value', ''],
  ['a file that quotes everything', {}, ['"","x"'], 'blank blank value value value value', ''],
  ['both forms in a column without a name', {}, [',x,""'], 'blank blank value value value value', ''],
  ['both forms of the empty cell', {}, [',x', '"",x'], 'null value value value value value', ' --nulls unquoted'],
  ['one form of a marker', NA, ['NA,""'], 'blank blank marker marker marker value', ''],
  ['both forms of a marker', NA, ['NA,"NA"'], 'value value marker value value value', ' --nulls unquoted'],
  [
    'both forms of both',
    NA,
    ['NA,"NA"', ',""'],
    'null value marker value value value',
    " --nulls unquoted --null-marker ''",
  ],
  ['the empty marker', { nullMarker: ['', 'NA'] }, [',""'], 'null value marker value value value', ' --nulls unquoted'],
  ["a database's marker", DATABASE, ['\\N,x'], 'value blank value value value marker', ''],
  [
    "a database's marker and empty text",
    DATABASE,
    ['\\N,""'],
    'value value value value value marker',
    ' --nulls unquoted',
  ],
  ['empty text alone', DATABASE, ['x,""'], 'value blank value value value marker', ''],
  ['--nulls any', { ...DATABASE, nulls: 'any' }, [',""'], 'blank blank value value value marker', ''],
  ['--nulls unquoted', { nulls: 'unquoted' }, [',""'], 'null value value value value value', ''],
  [
    '--nulls unquoted with the empty marker',
    { nullMarker: ['', 'NA'], nulls: 'unquoted' },
    ['x,x'],
    'null value marker value value value',
    '',
  ],
  ['--backslash-escapes', { backslashEscapes: true }, [',""'], 'value value value value value marker', ''],
] as const) {
  test(`the meaning of empty cells and markers after ${name}`, () => {
    const { rule } = ruleAfter(options, ...lines)
    assert.deepEqual([meaningsOf(rule), rule.adoptedOptions], [meanings, adopted])
  })
}

test('the rule changes once for the quotes, and once more for the empty cell', () => {
  const { changes } = ruleAfter(NA, 'NA,x', '"NA",x', 'x,x', ',x', '"",x', ',""')
  assert.deepEqual(changes, [false, true, false, false, true, false])
  assert.deepEqual(ruleAfter({}, ',""', ',""').changes, [true, false])
})

test('a null in quotes is in doubt only if other cells have none, and nothing has decided', () => {
  const isInDoubt = (options: NullOptions, line: string, hasQuotedNull = true) => {
    const { rule } = ruleAfter(options, line)
    if (hasQuotedNull) rule.noteQuotedNull()
    return rule.isInDoubt
  }
  assert.deepEqual([isInDoubt({}, 'x,""'), isInDoubt({}, '"",x')], [true, true])
  const certain = [isInDoubt({}, '"x",""'), isInDoubt({}, ',""'), isInDoubt({ nulls: 'any' }, 'x,""')]
  assert.deepEqual([...certain, isInDoubt({}, 'x,""', false)], [false, false, false, false])
})

test('only empty cells and markers depend on the rule', () => {
  const depends = (line: string) => ruleAfter(NA, line).rule.hasDependentCells
  assert.deepEqual(['x,y', 'x,', 'x,""', 'NA,x', ',""'].map(depends), [false, true, true, true, true])
})

test('a word such as NA may be null where all text has quotes', () => {
  const words = ['NA', 'NULL', 'null', 'NaN', 'None']
  assert.deepEqual(
    [...words, 'Null', 'Nancy', ''].filter((word) => new NullRule({}).isNullWord(word)),
    words,
  )
  assert.equal(new NullRule({ nulls: 'any' }).isNullWord('NA'), false)
  for (const [lines, expected] of [
    [['"é_1.x",NA'], true],
    [['"x",1', '"y",'], true],
    [['"x",A', '"y",NA'], false],
    [['"x","y"', 'x,NA'], true],
    [['"x y",NA'], false],
    [['"1x",NA'], false],
    [['x,NA'], false],
  ] as const)
    assert.equal(ruleAfter({}, ...lines).rule.quotesAllText(1), expected, lines.join(' '))
})
