/**
 * Authenticates each client with each mechanism that it supports, with and without TLS:
 * `npm run interop -- logins [NAME…]`. Runs only the trials whose names contain a NAME. Prints a Markdown table. Exits
 * with 1 if a trial failed, or if a client reported its error more than a second after the broker rejected it.
 */
import { chosenParts, isSkip, verdictOf } from '../../support/run-parts.ts'
import type { Outcome } from '../../support/transcript.ts'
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
  const outcomes: Outcome[] = []
  for (const { trial } of trials) outcomes.push(await runOne(trial, broker))
  const { text, exitCode } = verdictOf(outcomes)
  console.log(`\n${text}`)
  return exitCode
}

async function runOne(trial: Trial, broker: SaslFixture): Promise<Outcome> {
  const cells = [trial.client.name, trial.mechanism, trial.hasTls ? 'yes' : 'no']
  try {
    await trial.client.ready?.()
    const { exchangeMs, rejectedMs, reportDelayMs, error, faults } = await runTrial(trial, broker)
    const isSlow = reportDelayMs > REPORT_DELAY_MS_MAX && trial.client.isBlindTo !== trial.mechanism
    const times = [exchangeMs, rejectedMs, reportDelayMs].map((ms) => `${Math.round(ms)} ms`)
    const notes = [error.slice(0, ERROR_CHARS_MAX), ...faults, ...(isSlow ? ['late'] : [])].join('; ')
    console.log(`| ${[...cells, ...times, notes].join(' | ')} |`)
    return faults.length === 0 && !isSlow ? 'passed' : 'failed'
  } catch (error) {
    const outcome = isSkip(error) ? 'skipped' : 'failed'
    console.log(`| ${[...cells, outcome, '', '', String(error)].join(' | ')} |`)
    return outcome
  }
}

process.exitCode = await main(process.argv.slice(2))
