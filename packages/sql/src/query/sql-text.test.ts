import assert from 'node:assert/strict'
import { test } from 'node:test'
import { possibleTables, splitStatements, tokensOf } from './sql-text.ts'

test('a semicolon in a string, an identifier or a comment ends no statement', () => {
  const first = `select 'a'';', "b"";", e'\\';', $x$;$$;$x$, '' /* ; /* ; */ ; */ -- ;\n`
  assert.deepEqual(splitStatements(`;${first}; select 2;; -- end`), { statements: [first, 'select 2'], rest: '' })
  for (const rest of [`select ';`, 'select ";', '/* ;', 'select $$;']) {
    assert.deepEqual(splitStatements(`select 1; ${rest}`), { statements: ['select 1'], rest })
  }
})

test('the possible tables of a statement follow FROM, JOIN and their commas', () => {
  const tables = possibleTables(tokensOf(`create table t as select x, y from a, latest."b-c" join d on 'from e'`))
  assert.deepEqual(tables, [['a'], ['latest', 'b-c'], ['d']])
})
