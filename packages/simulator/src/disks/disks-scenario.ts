/**
 * A disk becomes slow, hangs, dies or corrupts a batch, and recovers. Clients must soon be served by the other
 * replicas, within the limits that disk-run.ts checks. The events that only resemble a slow disk must move nothing.
 */
import { dirname } from 'node:path'
import { alterPartitionReassignments, describeTopics, incrementalAlterConfigs } from '@ottla/client/admin'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { batchesIn } from '@ottla/protocol/records'
import { DATA_DIRECTORY } from '../machine.ts'
import type { Scenario } from '../search/scenario.ts'
import type { Trial } from '../search/trial.ts'
import { DiskRun } from './disk-run.ts'

/** A slow disk must be demoted within this time. */
const DEMOTION_MS = 20_000
const SLOW_MS = 300
/** A disk without progress causes a failover after this time. */
const HUNG_MS = 30_000

export const DISK_EVENTS = {
  'one slow disk': async (run) => {
    const { cluster, sick, random, trial } = run
    const ms = trial.pick('fsync-time', [SLOW_MS, 80, 1500])
    const isUneven = trial.has('uneven')
    const directory = slowDown(run, () => (isUneven ? ms * (0.75 + random.float() / 2) : ms))
    run.expect(await run.load(30_000, () => isDemoted(run)), 'not demoted: the slow replica stays in the ISR')
    await run.load(8000)
    run.expect((await run.writeMs('led')) < 50, 'slow writes: producers wait for a demoted replica')
    for (const { topic } of run.demotions)
      run.expect(dirname(run.logPath(sick, topic)) === directory, `false alarm: ${topic} is on the other disk`)
    run.faulty.add(3)
    cluster.crashBroker(3, { power: true })
    await run.load(20_000, () => !run.state('led').isr.includes(3))
    // The return waits for three writes of the metadata and three rounds of the log's fsyncs. If segments roll all the
    // time, a round has five fsyncs, which queue behind those of the other logs.
    const roundMs = trial.has('small-segments') ? 3 * ms : ms
    const returnMs = 1500 + 3 * (ms + roundMs)
    run.expect(await run.load(returnMs, () => !isDemoted(run)), 'not back: a demoted replica is needed')
    await cluster.startBroker(3)
  },
  'a slow disk and a second fault': async (run) => {
    slowDown(run, () => SLOW_MS)
    await run.load(7000 + run.random.below(7000))
    await injectSecondFault(run)
    run.expect(await run.load(30_000, () => isDemoted(run)), 'not demoted: the slow replica stays in the ISR')
  },
  'two slow disks': async (run) => {
    slowDown(run, () => SLOW_MS)
    await run.load(run.random.below(2000))
    run.cluster.delaySyncs(4, () => SLOW_MS)
    await run.load(DEMOTION_MS)
    const hosts = new Set(run.demotions.map(({ id }) => id))
    run.expect(hosts.size === 1, `not one host: the demoted brokers are [${[...hosts]}]`)
  },
  'a disk that is slow only while it leads': async (run) => {
    slowDown(run, () => (run.state('led').leader === run.sick ? SLOW_MS : 0))
    await run.load(125_000)
    const { length } = run.demotions.filter(({ topic }) => topic === 'led')
    run.expect(length === 2, `flapping: ${length} demotions in two minutes`)
    await configure(run, { type: 'broker', name: '' }, { 'slow.disk.demotion.enable': 'false' })
  },
  'a slow disk without the setting': async (run) => {
    const ms = run.trial.pick('fsync-time', [7000, SLOW_MS, 14_000])
    slowDown(run, () => ms)
    await expectNoMove(run, () => run.load(DEMOTION_MS))
    run.expect(run.hasLogged(run.sick, 'log-directory.slow'), 'unreported: the disk is slow')
  },
  'equally slow disks': async (run) => {
    for (const id of run.cluster.ids) run.cluster.delaySyncs(id, () => (id === run.sick ? SLOW_MS : SLOW_MS / 3))
    await expectNoMove(run, () => run.load(DEMOTION_MS))
  },
  'a disk that is slower but fast enough': async (run) => {
    slowDown(run, () => 35)
    await expectNoMove(run, () => run.load(DEMOTION_MS))
  },
  checkpoints: (run) =>
    expectNoMove(run, async () => {
      for (const ms of [SLOW_MS, 0, SLOW_MS, 0]) {
        slowDown(run, () => ms)
        await run.load(6000)
      }
    }),
  'a catch-up': async (run) => {
    const { cluster, client, sick, peer } = run
    // This keeps the new replica from catching up.
    cluster.disk(4).holdSyncs(`${DATA_DIRECTORY}/led-0`)
    await cluster.time.until(
      alterPartitionReassignments(client, [{ topic: 'led', partition: 0, replicas: [sick, peer, 3, 4] }]),
    )
    slowDown(run, () => SLOW_MS)
    await expectNoMove(run, () => run.load(DEMOTION_MS))
    run.expect(run.hasLogged(sick, 'log-directory.slow'), 'unreported: the disk is slow')
    cluster.disk(4).releaseSyncs()
  },
  'a stall of all disks': (run) =>
    expectNoMove(run, async () => {
      for (const id of run.cluster.ids) run.cluster.disk(id).holdSyncs()
      await run.load(12_000)
      for (const id of run.cluster.ids) run.cluster.disk(id).releaseSyncs()
      await run.load(3000)
    }),
  'a hung disk': (run) =>
    run.withAcksOne(async () => {
      const { cluster, sick } = run
      run.faulty.add(sick)
      const { leaderEpoch } = run.state('strict')
      const waitedMs = await run.writeMs('led', async () => {
        if (run.trial.has('idle')) await cluster.time.run(10_000)
        cluster.disk(sick).holdSyncs(dirname(run.logPath(sick, 'led')))
        cluster.time.after(HUNG_MS - 1000, () =>
          run.expect(run.state('strict').leaderEpoch === leaderEpoch, 'false alarm: a failover that gains nothing'),
        )
      })
      run.expect(waitedMs < HUNG_MS + 10_000, `slow writes: a producer has waited for ${waitedMs} ms`)
      await run.load(run.random.below(5000))
      cluster.disk(sick).releaseSyncs()
    }),
  'a dead disk': async (run) => {
    const { cluster, client, sick } = run
    run.faulty.add(sick)
    await cluster.time.run(1000)
    cluster.takeMemory(sick)
    const repair = cluster.failReads(sick, /\.log$/)
    cluster.disk(sick).readOnly = true
    if (run.trial.has('written')) await run.writeMs('followed')
    for (const topic of ['led', 'strict'] as const) await run.expectAllRecords(topic)
    await cluster.time.run(15_000)
    const [described] = await cluster.time.until(describeTopics(client, ['led']))
    run.expect(isDemoted(run) && described!.partitions[0]!.offlineReplicas.includes(sick), 'counted: a dead replica')
    cluster.disk(sick).readOnly = false
    repair()
  },
  'a corrupt batch': async (run) => {
    run.faulty.add(run.sick)
    await run.cluster.time.run(1000)
    corrupt(run, [run.sick], (count) => run.random.below(count))
    await run.expectAllRecords('led')
    await run.load(8000 + run.random.below(6000))
    if (run.trial.has('second-fault')) return await injectSecondFault(run)
    await run.load(30_000, () => run.state('led').leader === run.sick)
    run.cluster.takeMemory(run.sick)
    await run.expectAllRecords('led')
    run.expect(run.state('led').leader === run.sick, 'not repaired: the replica cannot serve its records')
  },
  'a corrupt batch on the only replica that has an earlier one': async (run) => {
    const { cluster, client, sick, peer } = run
    for (const id of cluster.ids) run.faulty.add(id)
    await cluster.time.run(1000)
    const repairs = [corrupt(run, [peer, 3]), corrupt(run, [sick], () => 1)]
    const { log } = cluster
      .broker(sick)
      .partitions()
      .find(({ topicName }) => topicName === 'led')!
    void readValues(client, 'led').catch(() => {})
    run.expect(!(await run.load(30_000, () => log.isOffline)), 'discarded: the only intact copy of a batch')
    if (run.anomalies.length === 0) for (const repair of repairs) repair()
  },
  'a stall while another replica is down': async (run) => {
    run.faulty.add(3)
    await run.cluster.stopBroker(3)
    await configure(run, { type: 'topic', name: 'pair' }, { 'min.insync.replicas': '2' })
    run.cluster.disk(run.sick).holdSyncs()
    await expectNoMove(run, () => run.load(9000))
    run.cluster.disk(run.sick).releaseSyncs()
    await run.cluster.startBroker(3)
  },
  'a batch that is corrupt on all replicas': async (run) => {
    const { cluster, client } = run
    await cluster.time.run(1000)
    const repair = corrupt(run, run.state('led').replicas)
    void readValues(client, 'led').catch(() => {})
    await expectNoMove(run, () => run.load(DEMOTION_MS))
    run.expect(run.hasLogged(run.sick, 'partition.read-failed'), 'unreported: the batch is corrupt')
    repair()
    await cluster.time.run(1000)
  },
  'a disk that is too slow to learn of its demotion in time': (run) =>
    run.withAcksOne(async () => {
      const ms = run.trial.pick('fsync-time', [14_000, 9000, 25_000])
      // A metadata write that tries both directories then counts as hung, and the broker releases its session.
      if (run.trial.has('two-directories') && 2 * ms > HUNG_MS) run.faulty.add(run.sick)
      run.cluster.delaySyncs(run.sick, () => ms)
      run.expect(await run.load(60_000, () => isDemoted(run)), 'not demoted: the slow replica stays in the ISR')
      run.cluster.delaySyncs(run.sick, () => 0)
      await run.load(ms)
    }),
} as const satisfies Record<string, (run: DiskRun) => Promise<void>>

type DiskEvent = keyof typeof DISK_EVENTS

/** The events that must end well with and without `slow.disk.demotion.enable`. */
const WITH_EITHER_SETTING: readonly DiskEvent[] = ['a hung disk', 'a dead disk', 'a corrupt batch']

export const DISKS_SCENARIO: Scenario = {
  name: 'sick-disks',
  summary: 'a disk is slow, hangs, dies or corrupts a batch, also during a second fault',
  faultsMs: 0,
  expected: [],
  knownFaults: [],
  run: (trial) => {
    // Consecutive seeds cover all events.
    const events = Object.keys(DISK_EVENTS) as DiskEvent[]
    return runDiskEvent(trial, events[trial.seed % events.length]!)
  },
}

async function runDiskEvent(trial: Trial, event: DiskEvent): Promise<string[]> {
  const demotes = WITH_EITHER_SETTING.includes(event)
    ? trial.has('demotion')
    : event !== 'a slow disk without the setting'
  const run = await DiskRun.start(trial, { demotes })
  trial.log(`${event}; the sick broker is ${run.sick}`)
  await DISK_EVENTS[event](run)
  trial.log('the faults end')
  for (const id of run.cluster.ids) run.cluster.delaySyncs(id, () => 0)
  if (run.anomalies.length === 0) await run.finish()
  return run.anomalies
}

/** Delays the fsyncs in the sick broker's log directory with the topic `led`, and returns that directory. */
function slowDown(run: DiskRun, delayMs: () => number): string {
  const directory = dirname(run.logPath(run.sick, 'led'))
  run.cluster.delaySyncs(run.sick, (path) => (`${path}/`.startsWith(`${directory}/`) ? delayMs() : 0))
  return directory
}

function isDemoted(run: DiskRun): boolean {
  return !run.state('led').isr.includes(run.sick)
}

async function expectNoMove(run: DiskRun, during: () => Promise<unknown>): Promise<void> {
  const { leaderEpoch } = run.state('led')
  await during()
  run.expect(
    run.demotions.length === 0 && run.state('led').leaderEpoch === leaderEpoch,
    'false alarm: a replica has given way',
  )
}

async function injectSecondFault(run: DiskRun): Promise<void> {
  const { cluster, trial, random } = run
  const id = trial.pick('victim', [run.sick, run.peer, 3])
  const fault = trial.pick('fault', ['is killed', 'loses power', 'stops', 'loses the store'])
  trial.log(`broker ${id} ${fault}`)
  run.faulty.add(id)
  if (fault === 'loses the store') cluster.partitionFromStore(id)
  else if (fault === 'stops') await cluster.stopBroker(id)
  else cluster.crashBroker(id, { power: fault === 'loses power' })
  await run.load(random.below(8000))
  if (fault === 'loses the store') cluster.healToStore(id)
  else await cluster.startBroker(id)
}

/**
 * Inverts the same byte of one batch of `led` on these brokers: of its version, offset, length, CRC or records. Returns
 * the undo.
 */
function corrupt(run: DiskRun, ids: readonly number[], choose: (count: number) => number = () => 0): () => void {
  const { cluster, trial } = run
  const disk = cluster.disk(ids[0]!)
  const directory = run.logPath(ids[0]!, 'led')
  const batches = disk
    .list(directory)
    .filter(({ name }) => name.endsWith('.log'))
    .flatMap(({ name }) => {
      const content = disk.readFile(`${directory}/${name}`)
      return Array.from(batchesIn(content), (batch) => ({ name, start: batch.byteOffset - content.byteOffset }))
    })
  // Replicas may roll their segments at different offsets, so only their first batches are sure to be at the same
  // place.
  const { name, start } = batches[choose(batches.length - 1)]!
  const position = start + trial.pick('corrupt-byte', [16, 4, 7, 9, 18, 70])
  const invert = (): void => {
    for (const id of ids) {
      const file = cluster.disk(id).open(`${run.logPath(id, 'led')}/${name}`)
      file.write(Buffer.of(~cluster.disk(id).readFile(file.path)[position]!), position)
      file.syncNow()
      file.close()
      cluster.takeMemory(id)
    }
  }
  invert()
  return invert
}

async function configure(
  { cluster, client }: DiskRun,
  resource: { type: 'broker' | 'topic'; name: string },
  set: Record<string, string>,
): Promise<void> {
  const changes = Object.entries(set).map(([name, value]) => ({ name, value, operation: 'set' }) as const)
  for (const { error } of await cluster.time.until(incrementalAlterConfigs(client, [{ resource, changes }])))
    if (error !== null) throw error
}
