/**
 * A healthy cluster with correct clocks is switched off or suspended for hours, under load. Nothing may be lost
 * (mistake-run.ts), retention must keep up with new records, and the time off must count only after the command
 * that the log names.
 */
import { createTopics, trustClock } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import type { Scenario } from '../search/scenario.ts'
import { MistakeRun } from './mistake-run.ts'

const HOUR_MS = 3_600_000
/** All are shorter than the retention of the topics in mistake-run.ts, and than the expiry of producers. */
const HOURS_OFF = [2, 9] as const
/** A mirror that catches up delivers records from the time off. */
const BACKLOG_MS = 1.5 * HOUR_MS

const TIERED = { 'remote.storage.enable': 'true', 'internal.segment.bytes': '1000' }
/** These topics must be empty soon after their last record, except that `uploaded` only leaves the disks. */
const SHORT_LIVED = {
  brief: { 'retention.ms': '1000' },
  'brief-tiered': { ...TIERED, 'retention.ms': '1000' },
  uploaded: { ...TIERED, 'local.retention.ms': '1000' },
}
/** The record in this topic expires during the time off, by the clock. */
const OVERNIGHT = 'overnight'

export const TIME_OFF_SCENARIO: Scenario = {
  name: 'time-off',
  summary: 'a healthy cluster is switched off or suspended for hours, and retention must keep up',
  faultsMs: 1_000,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const run = await MistakeRun.start(trial, { isStandalone: trial.has('standalone'), configs: {} })
    const { cluster, client } = run
    const all = { ...SHORT_LIVED, [OVERNIGHT]: { 'retention.ms': `${1.5 * HOUR_MS}` } }
    const topics = Object.entries(all).map(([name, configs]) => ({ name, configs, assignments: [[...cluster.ids]] }))
    await cluster.time.until(createTopics(client, topics))
    await produce(run, { topics: Object.keys(all), ageMs: 0 })
    for (let round = trial.has('twice') ? 2 : 1; round > 0; round--) {
      await run.pass(trial.faultsMs)
      await takeTimeOff(run)
      await produce(run, { topics: Object.keys(SHORT_LIVED), ageMs: trial.has('backlog') ? BACKLOG_MS : 0 })
    }
    const late = await retained(run, Object.keys(SHORT_LIVED))
    const isKept = (await retained(run, [OVERNIGHT], { waits: false })).length === cluster.ids.length
    const early = isKept ? [] : [`deleted: ${OVERNIGHT} has expired in time that no broker has witnessed`]
    const isAdvised = run.lines.some(({ message }) => message.includes('run "ottla broker trust-clock"'))
    for (const nodeId of [...cluster.ids, ...cluster.ids]) await cluster.time.until(trustClock(client, { nodeId }))
    const waiting = await retained(run, [OVERNIGHT])
    return [
      ...early,
      ...late,
      ...waiting,
      ...(isAdvised ? [] : ['silent: the log names no command']),
      ...(await run.finish()),
    ]
  },
}

/** The monotonic clocks stand still meanwhile, as they do on a suspended machine. */
async function takeTimeOff({ cluster, trial }: MistakeRun): Promise<void> {
  const hours = trial.pick('whole-night', HOURS_OFF)
  const isSuspended = trial.has('suspension')
  trial.log(`the cluster is ${isSuspended ? 'suspended' : 'off'} for ${hours} hours`)
  if (!isSuspended) for (const id of cluster.ids) await cluster.stopBroker(id)
  cluster.time.jumpWall(hours * HOUR_MS)
  if (!isSuspended) await cluster.time.until(Promise.all(cluster.ids.map((id) => cluster.launchBroker(id))))
}

async function produce(
  { cluster: { time }, client }: MistakeRun,
  { topics, ageMs }: { readonly topics: readonly string[]; readonly ageMs: number },
): Promise<void> {
  const producer = new Producer(client)
  for (const value of ['a', 'b', 'c']) {
    const record = { value: value.repeat(600), timestampMs: time.wallMs() - ageMs }
    await time.until(Promise.all(topics.map((topic) => producer.send(topic, record))))
  }
  await time.until(producer.close())
}

/** Waits until no replica of these topics has a record left, and returns an anomaly for each that still does. */
export async function retained(run: MistakeRun, topics: readonly string[], { waits = true } = {}): Promise<string[]> {
  const { cluster } = run
  const anomalies = (): string[] =>
    cluster.ids.flatMap((id) =>
      [...(cluster.serving(id)?.partitions() ?? [])]
        .filter(({ topicName }) => topics.includes(topicName))
        .filter((one) => (one.topicName === 'uploaded' ? one.log : one).logStartOffset < one.logEndOffset)
        .map(({ topicName }) => `retained: broker ${id} still has expired records of ${topicName}`),
    )
  if (waits) await run.passUntil(() => anomalies().length === 0)
  return anomalies()
}
