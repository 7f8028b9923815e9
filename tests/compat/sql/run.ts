/** Runs comparison.ts on a broker process, prints the times, and has pyarrow read the exported Parquet files. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { parseArgs } from 'node:util'
import { BrokerProcess } from '../../support/broker-process.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { VENV_PYTHON } from '../../support/virtual-environment.ts'
import { compare } from './comparison.ts'

const READ_PARQUET = `
import sys, pyarrow.compute as pc, pyarrow.parquet as pq
table = pq.read_table(sys.argv[1])
table.validate(full=True)
print(table.num_rows, pc.sum(table['id']).as_py(), int(pc.sum(table['total']).as_py() * 4), sep=',')`

const { values } = parseArgs({
  options: { records: { type: 'string', default: '10000000' }, all: { type: 'boolean' } },
})
const count = Number(values.records)
assert.ok(Number.isSafeInteger(count) && count >= 1_000, '--records must be at least 1000')
const divides = count > 1_000_000 && values.all !== true
const log = (text: string): void => console.log(`${(performance.now() / 1000).toFixed(0).padStart(4)} s  ${text}`)

using directory = new TempDirectory('sql')
const python = directory.of('venv', 'bin', 'python')
execFileSync(VENV_PYTHON, ['-m', 'venv', directory.of('venv')])
execFileSync(python, ['-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', 'pyarrow==27.0.0'])
log('Installed pyarrow')

await using broker = await BrokerProcess.start({ dataDir: directory.of('data') })
const { seconds, exported, exportedSums } = await compare(broker.bootstrap, { count, divides, directory, log })
for (const [format, path] of Object.entries(exported)) {
  assert.equal(execFileSync(python, ['-c', READ_PARQUET, path], { encoding: 'utf8' }), exportedSums, format)
}
log('pyarrow has read the three Parquet files')

const columns = Object.keys(seconds['count']!)
console.log(`\nSeconds for ${count} records. On a topic, the first query includes the scan, which the others reuse.\n`)
console.log(`| query | ${columns.join(' | ')} |\n|${' --- |'.repeat(columns.length + 1)}`)
for (const [name, times] of Object.entries(seconds)) {
  console.log(`| ${name} | ${columns.map((column) => times[column]?.toFixed(2) ?? '–').join(' | ')} |`)
}
