/** A small run of the comparison, with the built-in registry. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerProcess } from '../../support/broker-process.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { compare } from './comparison.ts'

test('ten queries on JSON, Avro and Protobuf topics return the same results as DuckDB on a file', async () => {
  using directory = new TempDirectory('sql')
  await using broker = await BrokerProcess.start({ dataDir: directory.of('data') })
  const { exportedSums } = await compare(broker.bootstrap, { count: 4_000, divides: false, directory, log: () => {} })
  assert.match(exportedSums, /^500,/)
})
