/**
 * Authenticates each client with each mechanism that it supports, with and without TLS: `npm run interop -- logins [NAME…]`. Runs only the
 * trials whose names contain a NAME. Prints a Markdown table. Exits with 1 if a trial failed, or if a client reported its error more than a
 * second after the broker rejected it.
 */
import { chosenParts, SkipError } from '../../support/run-parts.ts'
import { LOGIN_CLIENTS } from './login-clients.ts'
import { nameOf, type Trial, trialsOf, tryLogin } from './login-trial.ts'
import { SaslFixture } from './sasl-fixture.ts'

const TOLD_MS_MAX = 1_000
const ERROR_CHARS_MAX = 90

async function main(wanted: readonly string[]): Promise<number> {
  const trials = chosenParts(
    trialsOf(LOGIN_CLIENTS).map((trial) => ({ name: nameOf(trial), trial })),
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
    const { exchangeMs, refusedMs, toldMs, error, faults } = await tryLogin(trial, broker)
    const isLate = toldMs > TOLD_MS_MAX && trial.client.isBlindTo !== trial.mechanism
    const times = [exchangeMs, refusedMs, toldMs].map((ms) => `${Math.round(ms)} ms`)
    const said = [error.slice(0, ERROR_CHARS_MAX), ...faults, ...(isLate ? ['late'] : [])].join('; ')
    console.log(`| ${[...cells, ...times, said].join(' | ')} |`)
    return faults.length === 0 && !isLate
  } catch (error) {
    const isSkipped = error instanceof SkipError
    console.log(`| ${[...cells, isSkipped ? 'skipped' : 'failed', '', '', String(error)].join(' | ')} |`)
    return isSkipped
  }
}

process.exitCode = await main(process.argv.slice(2))
