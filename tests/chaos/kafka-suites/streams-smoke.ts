/**
 * Runs the smoke test of Kafka Streams with `exactly_once_v2`. Its driver writes for 90 s, and then verifies the output
 * of the application's aggregations, joins and suppressed windows.
 */
import assert from 'node:assert/strict'
import type { FailingCluster } from './failing-cluster.ts'

const MAIN = 'streams.tests.StreamsSmokeTest'
const TOPICS = 'data fk echo min min-raw min-suppressed max sum sws-raw sws-suppressed dif cnt avg tagg'.split(' ')
const PARTITIONS = 3
/** The driver waits for missing records for six minutes. */
const VERDICT_MS_MAX = 600_000
const VERDICT = /^(SUCCESS|FAILURE)$/m
const VERIFYING = /Get some more results/
const PROCESSED = /processed \d+ records from topic=data/g

export async function smokeTest(cluster: FailingCluster, { protocol }: { protocol: string }): Promise<string> {
  await cluster.createTopics(TOPICS, PARTITIONS)
  const settings = cluster.properties([
    ...[`bootstrap.servers=${cluster.bootstrap}`, `group.protocol=${protocol}`, 'replication.factor=3'],
    ...['processing.guarantee=exactly_once_v2', 'commit.interval.ms=1000', 'num.stream.threads=2'],
    // On a busy machine, the default of 10 s would fence the application again and again.
    'transaction.timeout.ms=60000',
  ])
  const application = cluster.java([MAIN, settings, 'process'])
  await application.untilPrinted(/REBALANCING -> RUNNING/)
  const driver = cluster.java([MAIN, settings, 'run'])
  const isOver = (): boolean => VERIFYING.test(driver.output) || !driver.isRunning
  const reports = (): number => application.output.match(PROCESSED)?.length ?? 0
  const untilProgress = async (): Promise<void> => {
    const before = reports()
    await application.until('progress of the application', () => reports() > before || isOver())
  }
  await untilProgress()
  await cluster.plantLoss('echo', 1)
  const faults = await cluster.failDuring({ untilProgress, isOver })
  await driver.until('the verdict', () => VERDICT.test(driver.output), { timeoutMs: VERDICT_MS_MAX, intervalMs: 1000 })
  assert.doesNotMatch(application.output, /SMOKE-TEST-CLIENT-EXCEPTION/)
  const report = driver.output.slice(driver.output.lastIndexOf('Result Verification'))
  // The driver's verdict ignores duplicates.
  const isExact = VERDICT.exec(report)?.[1] === 'SUCCESS' && !report.includes('PROCESSED-MORE-THAN-GENERATED')
  assert.ok(isExact, `The smoke test has failed: ${report.slice(0, 2000)}`)
  return `${/recordProcessed=(\d+)/.exec(report)![1]} records; ${faults}`
}
