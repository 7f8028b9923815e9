/**
 * Real brokers return from a night off, and the command that their log names ends the wait. The simulator's `time-off`
 * has the other cases.
 */
import assert from 'node:assert/strict'
import { globSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { BrokerProcess } from '../support/broker-process.ts'
import { OTTLA, succeed } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

test('after a night off, one command makes all brokers follow their clocks', async () => {
  using directory = new TempDirectory('time-off')
  const options = { dataDir: directory.of('data'), args: ['--brokers', '2', '--in-process'] }
  const clockFiles = () => globSync(`${options.dataDir}/**/.ottla_clock`)
  {
    await using first = await BrokerProcess.start(options)
    await waitUntil('the stored times', () => clockFiles().length === 2)
    await first.stop()
  }
  for (const path of clockFiles()) writeFileSync(path, JSON.stringify({ timeMs: Date.now() - 9 * 3_600_000 }))
  await using broker = await BrokerProcess.start(options)
  const count = (text: string): number => broker.logLines.filter((line) => line.includes(text)).length
  await waitUntil('both warnings', () => count('ottla broker trust-clock') === 2)
  const { output } = await succeed(OTTLA, ['broker', 'trust-clock', '-b', broker.bootstrap])
  assert.match(`${output}`, /^BROKER +CLOCK +TRUSTED\n( +\d +\S+Z +yes\n){2}$/)
  await waitUntil('both recoveries', () => count("follows this machine's clock again") === 2)
})
