/**
 * Authenticates each client with each mechanism that it supports, with and without TLS:
 * `npm run interop -- logins [NAME…]`. Runs only the trials whose names contain a NAME. A trial also fails if its
 * client reports the error more than a second after the broker rejected it.
 */
import assert from 'node:assert/strict'
import { runParts } from '../../support/run-parts.ts'
import { SASL_CLIENTS } from './login-clients.ts'
import { nameOf, runTrial, type Trial, trialsOf } from './login-trial.ts'
import { SaslFixture } from './sasl-fixture.ts'

const REPORT_DELAY_MS_MAX = 1_000
const ERROR_CHARS_MAX = 90

async function check(trial: Trial): Promise<string> {
  await trial.client.ready?.()
  const { exchangeMs, rejectedMs, reportDelayMs, error, faults } = await runTrial(trial, broker)
  const [exchange, rejected, delay] = [exchangeMs, rejectedMs, reportDelayMs].map(Math.round)
  const findings = `writes and reads in ${exchange} ms; fails after ${rejected} ms, ${delay} ms after the rejection: ${error.slice(0, ERROR_CHARS_MAX)}`
  assert.ok(faults.length === 0, [...faults, findings].join('; '))
  assert.ok(reportDelayMs <= REPORT_DELAY_MS_MAX || trial.client.isBlindTo === trial.mechanism, findings)
  return findings
}

await using broker = await SaslFixture.start()
const parts = trialsOf(SASL_CLIENTS).map((trial) => ({ name: nameOf(trial), run: () => check(trial) }))
await runParts(parts, { wanted: process.argv.slice(2) })
