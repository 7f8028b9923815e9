/**
 * Wraps the model-based crash test of a broker's logs (packages/broker/src/testing/log-crash/) as a fuzzer scenario.
 */
import { EVENTS } from '@ottla/broker/testing/log-crash/events.ts'
import { runSeed } from '@ottla/broker/testing/log-crash/seed-run.ts'
import type { Scenario } from './search/scenario.ts'

export const LOG_SCENARIO: Scenario = {
  name: 'log',
  summary: 'the logs of one broker through seven crashes, against a model',
  faultsMs: 0,
  expected: EVENTS,
  knownFaults: [],
  async run(trial) {
    try {
      const { events } = await runSeed(String(trial.seed), { onLine: (line) => trial.transcript.push(line) })
      for (const [name, times] of events.counts) trial.count(name, times)
      return []
    } catch (error) {
      return [`model mismatch: ${((error as Error).cause as Error).stack}`]
    }
  },
}
