import assert from 'node:assert/strict'
import { test } from 'node:test'
import { possibleTables, splitStatements, tokensOf } from './sql-text.ts'

test('does not split statements at a semicolon inside a string, an identifier or a comment', () => {
  const first = `select 'a'';', "b"";", e'\\';', $x$;$$;$x$, '' /* ; /* ; */ ; */ -- ;\n`
  assert.deepEqual(splitStatements(`;${first}; select 2;; -- end`), { statements: [first, 'select 2'], rest: '' })
  for (const rest of [`select ';`, 'select ";', '/* ;', 'select $$;']) {
    assert.deepEqual(splitStatements(`select 1; ${rest}`), { statements: ['select 1'], rest })
  }
})

test('the tokenizer ends a line comment at a carriage return and treats a zero-width space as whitespace', () => {
  const statements = ['select 1', 'select 2']
  assert.deepEqual(splitStatements('\u200bselect 1; -- one\rselect 2;\u2060'), { statements, rest: '' })
})

test('finds candidate table names after FROM, after JOIN and in comma-separated table lists', () => {
  const tables = possibleTables(tokensOf(`create table t as select x, y from a, latest."b-c" join d on 'from e'`))
  assert.deepEqual(tables, [['a'], ['latest', 'b-c'], ['d']])
})
