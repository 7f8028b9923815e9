/**
 * Random joins of streams with tables give the results of the same query in DuckDB, whatever their shape, the order of
 * their input, the schedule of their tasks, and their restarts. To search further, set STREAMS_JOINS to a range of seeds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DuckDBInstance } from '@duckdb/node-api'
import { seededRandom } from '@ottla/base'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { RandomJoins } from '@ottla/streams/testing/random-joins.ts'

const [FROM_SEED = 0, TO_SEED = IS_NIGHTLY ? 3000 : 150] = process.env.STREAMS_JOINS?.split('-').map(Number) ?? []

test('random joins equal DuckDB', async (t) => {
  const instance = await DuckDBInstance.create(':memory:', { threads: '1', autoinstall_known_extensions: 'false' })
  t.after(() => instance.closeSync())
  const connection = await instance.connect()
  const failures: string[] = []
  let resultCount = 0
  for (let seed = FROM_SEED; seed < TO_SEED; seed++) {
    const model = new RandomJoins(seededRandom(`joins ${seed}`))
    for (const [name, lines] of model.inputs) {
      const rows = lines.map(({ line, k, other, n, ms }) => `(${line}, '${k}', '${other}', ${n}, ${ms})`)
      await connection.run(`create or replace table ${name} (line int, k text, other text, n int, ms int)`)
      if (rows.length > 0) await connection.run(`insert into ${name} values ${rows}`)
    }
    const expected = (await connection.runAndReadAll(model.query)).getRowsJS().map(String).sort()
    const { results, droppedCount } = await model.run()
    resultCount += expected.length
    if (results.sort().join() !== expected.join() || droppedCount > 0)
      failures.push(`seed ${seed}, ${droppedCount} dropped: ${model.titles.join('; ')}`)
  }
  assert.equal(failures.length, 0, `${failures.length} seeds differ:\n${failures.slice(0, 10).join('\n')}`)
  assert.ok(resultCount > TO_SEED - FROM_SEED)
})
