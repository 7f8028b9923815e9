/**
 * Authenticates each client with each mechanism that it supports, with and without TLS:
 * `npm run interop -- logins [NAME…]`. Runs only the trials whose names contain a NAME. Prints a Markdown table. Exits
 * with 1 if a trial failed, or if a client reported its error more than a second after the broker rejected it.
 */
import { chosenParts, SkipError } from '../../support/run-parts.ts'
import { SASL_CLIENTS } from './login-clients.ts'
import { nameOf, runTrial, type Trial, trialsOf } from './login-trial.ts'
import { SaslFixture } from './sasl-fixture.ts'

const REPORT_DELAY_MS_MAX = 1_000
const ERROR_CHARS_MAX = 90

async function main(wanted: readonly string[]): Promise<number> {
  const trials = chosenParts(
    trialsOf(SASL_CLIENTS).map((trial) => ({ name: nameOf(trial), trial })),
    wanted,
  )
  await using broker = await SaslFixture.start()
  console.log('| client | mechanism | TLS | writes and reads | fails after | after the broker’s rejection | error |')
  console.log('| --- | --- | --- | --- | --- | --- | --- |')
  let failed = 0
  for (const { trial } of trials) failed += (await runOne(trial, broker)) ? 0 : 1
  console.log(`\n${trials.length} trials, ${failed} failed`)
  return failed === 0 ? 0 : 1
}

async function runOne(trial: Trial, broker: SaslFixture): Promise<boolean> {
  const cells = [trial.client.name, trial.mechanism, trial.hasTls ? 'yes' : 'no']
  try {
    await trial.client.ready?.()
    const { exchangeMs, rejectedMs, reportDelayMs, error, faults } = await runTrial(trial, broker)
    const isSlow = reportDelayMs > REPORT_DELAY_MS_MAX && trial.client.isBlindTo !== trial.mechanism
    const times = [exchangeMs, rejectedMs, reportDelayMs].map((ms) => `${Math.round(ms)} ms`)
    const notes = [error.slice(0, ERROR_CHARS_MAX), ...faults, ...(isSlow ? ['late'] : [])].join('; ')
    console.log(`| ${[...cells, ...times, notes].join(' | ')} |`)
    return faults.length === 0 && !isSlow
  } catch (error) {
    const isSkipped = error instanceof SkipError
    console.log(`| ${[...cells, isSkipped ? 'skipped' : 'failed', '', '', String(error)].join(' | ')} |`)
    return isSkipped
  }
}

process.exitCode = await main(process.argv.slice(2))
