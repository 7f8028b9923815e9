/**
 * Real brokers return from a downtime, and the command that they name makes it count. The simulator's `time-off` and
 * `wrong-clock` have the other cases.
 */
import assert from 'node:assert/strict'
import { globSync, rmSync, utimesSync, writeFileSync } from 'node:fs'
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

test('a disk copy of ten days ago keeps its records, and top names the command that lets them expire', async () => {
  using directory = new TempDirectory('time-off')
  const args = ['--set', 'log.retention.check.interval.ms=200', '--set', 'log.initial.task.delay.ms=200']
  const options = { dataDir: directory.of('data'), args }
  {
    await using first = await BrokerProcess.start(options)
    await succeed(OTTLA, ['produce', 'orders', '--json', '-b', first.bootstrap], {
      input: '{"value":"a","timestamp":1}\n',
    })
    await first.stop()
  }
  // The copy is that of release 2.0, which has stored only its time.
  const copiedMs = Date.now() - 10 * 86_400_000
  for (const path of globSync(`${options.dataDir}/**/*.log`)) utimesSync(path, copiedMs / 1000, copiedMs / 1000)
  for (const path of globSync(`${options.dataDir}/**/.ottla_{uptime,logs}`)) rmSync(path)
  for (const path of globSync(`${options.dataDir}/**/.ottla_clock`)) writeFileSync(path, `{"timeMs":${copiedMs}}`)
  await using broker = await BrokerProcess.start(options)
  const ottla = async (...words: string[]) => `${(await succeed(OTTLA, [...words, '-b', broker.bootstrap])).output}`
  const logs = (text: string) => waitUntil(text, () => broker.logLines.some((line) => line.includes(text)))
  await logs('Retention is behind')
  assert.match(
    await ottla('top', '--once'),
    /Warning: Broker 1: Retention is behind the clock in orders.*\n.*trust-clock/,
  )
  assert.equal(await ottla('consume', 'orders'), 'a\n')
  await ottla('broker', 'trust-clock')
  await logs('Retention is no longer behind')
  assert.equal(await ottla('consume', 'orders'), '')
})
