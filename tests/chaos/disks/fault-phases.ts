/**
 * The common structure of the disk fault cases that use a broker process: a phase before the fault, the fault, and a
 * phase after it.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { BrokerProcess } from '../../support/broker-process.ts'
import { connect } from '../../support/requests.ts'
import type { Step } from '../../support/transcript.ts'
import type { SteadyLoad } from './steady-load.ts'

const HEALTHY_MS = 2_000
const FAULT_MS = 8_000
/** The broker tries to reopen a failed log at least every 30 seconds. */
const BACK_MS_MAX = 45_000
const LOUD = /"level":"(warn|error)"/

export interface DiskFault {
  readonly broker: BrokerProcess
  /** The load on the affected partition, and on an unaffected partition. */
  readonly hit: SteadyLoad
  readonly spared: SteadyLoad
  readonly begin: () => Promise<void>
  /** A callback that runs while the fault is active. */
  readonly meanwhile: () => Promise<void>
  readonly end: () => Promise<void>
}

/** Runs the phases before, during and after the fault, and returns the measurements. Leaves the broker running. */
export async function goThrough(diskFault: DiskFault, steps: Step[]): Promise<string> {
  const { broker, hit, spared } = diskFault
  await delay(HEALTHY_MS)
  const linesBefore = broker.logLines.length
  endPhases(hit, spared)
  await diskFault.begin()
  await delay(FAULT_MS)
  await diskFault.meanwhile()
  const during = endPhases(hit, spared)
  await diskFault.end()
  const backMs = await hit.untilAcknowledged(BACK_MS_MAX)
  await delay(HEALTHY_MS)
  const after = endPhases(hit, spared)
  await Promise.all([hit.stop(), spared.stop()])
  assert(broker.isRunning, 'The broker keeps running')
  assert((during.hit.rejected.get('KAFKA_STORAGE_ERROR') ?? 0) > 0, 'Clients receive an error')
  assert.equal(during.spared.rejected.size + after.spared.rejected.size, 0, 'The unaffected partition stays available')
  assert(during.spared.acknowledged > 0, 'The unaffected partition stays available')
  const lines = broker.logLines.slice(linesBefore).filter((line) => LOUD.test(line))
  assert(lines.length > 0, 'The broker logs the fault')
  steps.push({ command: 'warnings and errors of the broker', code: 0, output: lines.join('\n') })
  const summary = `affected partition during the ${FAULT_MS / 1000} s fault: ${during.hit.text}; unaffected partition: ${during.spared.text}`
  return `${summary}; back after ${(backMs / 1000).toFixed(1)} s; ${lines.length} warnings and errors logged`
}

/** Checks that every acknowledged record is present, now and after a restart. */
export async function checkDurable(
  broker: BrokerProcess,
  dataDir: string,
  loads: readonly SteadyLoad[],
): Promise<string> {
  let records = 0
  {
    await using connection = await connect(broker)
    for (const load of loads) records += await load.checkStored(connection)
  }
  assert.deepEqual(await broker.stop(), { exitCode: 0, signal: null })
  await using again = await BrokerProcess.start({ dataDir })
  await using connection = await connect(again)
  for (const load of loads) await load.checkStored(connection)
  return `all ${records} acknowledged records are present, before and after a restart`
}

function endPhases(hit: SteadyLoad, spared: SteadyLoad) {
  return { hit: hit.endPhase(), spared: spared.endPhase() }
}
