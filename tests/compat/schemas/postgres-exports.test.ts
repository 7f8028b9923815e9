/** Loads what a real PostgreSQL exports, and compares the records with the values that it was given. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestCluster } from '@ottla/testing'
import { needs, postgresProgram } from '../../support/debian.ts'
import { ottlaAt } from '../../support/ottla-command.ts'
import { PostgresServer } from '../../support/postgres-process.ts'
import { succeed } from '../../support/processes.ts'

const TEXTS = [null, '', 'NULL', '\\N', '"Heat", the film', 'C:\\temp', 'a\tb\r\nc', '表']
const ROWS = TEXTS.map((text, id) => ({
  id,
  text,
  raw: [null, '', '0x01ff'][id % 3],
  placed: '2024-03-01T00:30:00.000001Z',
  paid: id % 2 === 0,
  tags: TEXTS.slice(1, id + 1),
}))
const TYPES = {
  id: 'int',
  text: ['null', 'string'],
  raw: ['null', 'bytes'],
  placed: { type: 'long', logicalType: 'timestamp-micros' },
  paid: 'boolean',
  tags: { type: 'array', items: 'string' },
}
const SCHEMA = { type: 'record', name: 'Row', fields: Object.entries(TYPES).map(([name, type]) => ({ name, type })) }

test("every value of PostgreSQL's exports is stored as the database has it", async () => {
  await needs('postgresql')
  await using postgres = await PostgresServer.start()
  await using cluster = await TestCluster.start()
  const ottla = ottlaAt(cluster.bootstrap)
  await ottla(['schema', 'register', 'row', '/row.avsc'], { file: JSON.stringify(SCHEMA) })
  await postgres.sql(`ALTER DATABASE postgres SET timezone = 'Asia/Kolkata';
    CREATE TABLE t (id int, text text, raw bytea, placed timestamptz, paid boolean, tags text[]);
    INSERT INTO t SELECT * FROM json_populate_recordset(null::t, $$${JSON.stringify(ROWS).replaceAll('"0x', '"\\\\x')}$$)`)
  const exports = [
    ['FORMAT csv'],
    ['FORMAT csv, FORCE_QUOTE *'],
    [String.raw`FORMAT csv, NULL '\N'`, '--null-marker', '\\N'],
    ["FORMAT csv, NULL 'NULL'", '--null-marker', 'NULL'],
    ['FORMAT text', '--backslash-escapes'],
  ]
  for (const [index, [format, ...options]] of exports.entries()) {
    const address = `postgresql://postgres@${postgres.address}/postgres?client_encoding=UTF8`
    const { output: file } = await succeed(postgresProgram('psql'), [
      address,
      '-X',
      '-c',
      `COPY t TO STDOUT (${format}, HEADER)`,
    ])
    const load = ['produce', `t${index}`, '--csv', '--file', '/t', '--schema', 'row', '--partition', '0', ...options]
    await ottla(load, { files: { '/t': file } })
    const lines = (await ottla(['consume', `t${index}`, '--decode'])).trimEnd().split('\n')
    assert.deepEqual(
      lines.map((line) => JSON.parse(line)),
      ROWS,
      format!,
    )
  }
})
