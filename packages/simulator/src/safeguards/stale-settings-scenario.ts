/**
 * Gives one broker stale settings that would delete records: in its file, or because it is cut off from the metadata
 * store with a nearly full disk. No record may be lost, and the same limit must delete once all brokers have it.
 */
import { incrementalAlterConfigs } from '@ottla/client/admin'
import type { Scenario } from '../search/scenario.ts'
import { SafeguardRun, TOPIC_PARTITION } from './safeguard-run.ts'

type Settings = Readonly<Record<string, string>>

const COMPACTING = { 'log.cleanup.policy': 'compact', 'log.cleaner.max.compaction.lag.ms': '2000' }
/** The stale settings delete records of an idle topic within `DELETION_MS`, and the current ones do not. */
const DIFFERENCES: readonly [{ stale: Settings; current: Settings }, ...{ stale: Settings; current: Settings }[]] = [
  { stale: { 'log.retention.ms': '2000' }, current: { 'log.retention.ms': '-1' } },
  { stale: { 'log.retention.ms': '2000' }, current: { 'log.retention.hours': '1' } },
  { stale: { 'log.retention.bytes': '0' }, current: {} },
  { stale: COMPACTING, current: { ...COMPACTING, 'log.cleanup.policy': 'delete' } },
  { stale: COMPACTING, current: { 'log.cleanup.policy': 'compact' } },
  { stale: { 'log.retention.ms': '2000' }, current: { 'log.retention.ms': '2000', 'log.cleanup.policy': 'compact' } },
]
const DELETION_MS = 8_000
const PROPAGATION_MS = 500
const STEPS_MAX = 6
/** Longer than the limit of a topic whose broker is cut off, and than the confirmation of its settings. */
const OUTAGE_MS = 30_000

export const STALE_SETTINGS_SCENARIO: Scenario = {
  name: 'stale-settings',
  summary: 'one broker with an outdated file, or with a nearly full disk and no metadata store',
  faultsMs: 0,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    await using run = await SafeguardRun.start(trial)
    const fault = trial.seed % 3 === 2 ? cutOffWithFullDisk : missChangeOfFile
    trial.log(fault.name)
    return [...(await fault(run)), ...run.mistakes]
  },
}

async function missChangeOfFile(run: SafeguardRun): Promise<string[]> {
  const { cluster, trial, random } = run
  const { stale, current } = trial.pick('setting', DIFFERENCES)
  const [skipped, ...others] = run.shuffledIds()
  for (const id of others) await run.restartWith(id, current)
  if (trial.has('dynamic', 4)) {
    await run.restartWith(skipped, current)
    await alter(run, { type: 'broker', name: `${skipped}` }, { 'log.cleanup.policy': 'delete', ...stale })
  } else await run.restartWith(skipped, stale)
  await run.createTopic(run.shuffledIds())
  await run.send()
  for (let steps = random.below(STEPS_MAX); steps > 0; steps--) {
    // The brokers with the current settings may all be down.
    const stopped = random.below(2) === 0 ? others : run.shuffledIds().slice(0, 1)
    trial.log(`stopping ${stopped}`)
    for (const id of stopped) {
      if (random.below(2) === 0) await cluster.stopBroker(id)
      else cluster.crashBroker(id, { power: random.below(2) === 0 })
    }
    await cluster.time.run(random.below(2 * DELETION_MS))
    await cluster.time.until(Promise.all(stopped.map((id) => cluster.launchBroker(id))))
    await run.settle()
    await run.send()
  }
  await cluster.time.run(DELETION_MS)
  const anomalies = await run.expect(run.sent)
  for (const id of cluster.ids)
    if (!hasAllRecords(run, id)) anomalies.push(`lost: broker ${id} has deleted records of its replica`)
  if (!run.hasLogged('defaults.differ')) anomalies.push('silent: no broker has reported the difference')
  for (const id of others) await run.restartWith(id, stale)
  await run.settle()
  await cluster.time.run(DELETION_MS)
  return [...anomalies, ...expectDeletion(run, cluster.ids)]
}

/** The limit is lifted meanwhile, or it is not. */
async function cutOffWithFullDisk(run: SafeguardRun): Promise<string[]> {
  const { cluster, trial } = run
  const replicas = run.shuffledIds()
  const [full, ...others] = replicas
  await run.createTopic(trial.has('sole-replica') ? [full] : replicas, { 'retention.ms': '20000' })
  await run.send()
  run.nearlyFillDisk(full)
  const isLifted = !trial.has('same-settings', 3)
  const isOutage = !isLifted && trial.has('store-outage')
  if (isOutage) cluster.storeIsDown(true)
  else cluster.partitionFromStore(full, trial.pick('unresponsive-store', ['cut', 'still']))
  if (isLifted) {
    await cluster.time.untilTrue(() => cluster.image.brokers.get(full)!.fenced)
    await alter(run, { type: 'topic', name: TOPIC_PARTITION.topic }, { 'retention.ms': '-1' })
    // Then none of the brokers that know of the change may be left to say so.
    if (trial.has('others-stop')) for (const id of others) await cluster.stopBroker(id)
  }
  await cluster.time.run(OUTAGE_MS)
  const anomalies = isLifted ? [] : expectDeletion(run, [full])
  if (isLifted && !hasAllRecords(run, full)) anomalies.push(`lost: broker ${full} has applied a lifted limit`)
  cluster.storeIsDown(false)
  cluster.healToStore(full)
  return anomalies
}

/** Uses a new client, which knows only brokers that are in the cluster now. */
async function alter(
  { cluster }: SafeguardRun,
  resource: { type: 'topic' | 'broker'; name: string },
  settings: Settings,
): Promise<void> {
  const changes = Object.entries(settings).map(([name, value]) => ({ name, value, operation: 'set' }) as const)
  const brokerId = cluster.ids.find((id) => !cluster.image.brokers.get(id)!.fenced)!
  await cluster.time.run(PROPAGATION_MS)
  const client = await cluster.time.until(cluster.clients.open({ brokerId, isSteady: true }).client)
  const [outcome] = await cluster.time.until(incrementalAlterConfigs(client, [{ resource, changes }]))
  await cluster.time.until(client[Symbol.asyncDispose]())
  if (outcome!.error !== null) throw outcome!.error
}

function hasAllRecords(run: SafeguardRun, id: number): boolean {
  return run.recordsOn(id) === run.sent.length
}

function expectDeletion(run: SafeguardRun, ids: readonly number[]): string[] {
  return ids.filter((id) => hasAllRecords(run, id)).map((id) => `kept: broker ${id} does not apply an agreed limit`)
}
