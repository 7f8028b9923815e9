/**
 * For hours, one broker has a wrong clock, or all are days ahead of their data, as after the restore of old disk copies.
 * Brokers start late, or on a new disk. Nothing may be lost (mistake-run.ts), and witnessed time must still count.
 */
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import type { Scenario } from '../search/scenario.ts'
import { commitIdleGroups, MistakeRun } from './mistake-run.ts'
import { retained } from './time-off-scenario.ts'

const HOUR_MS = 3_600_000
/** Both exceed the retention of records and offsets. */
const WRONG_MS = [8 * 24 * HOUR_MS, 3650 * 24 * HOUR_MS] as const
/** The interval at which brokers ask each other for the time. */
const ROUND_MS = 10_000
/** The record in this topic outlasts the fault, and then expires. */
const MORNING = { name: 'morning', configs: { 'retention.ms': `${6 * HOUR_MS}` } }

export const WRONG_CLOCK_SCENARIO: Scenario = {
  name: 'wrong-clock',
  summary: 'one clock or all are wrong for hours, and brokers start late or on a new disk',
  faultsMs: 1_000,
  expected: [],
  knownFaults: [],
  run: async (trial) => {
    const run = await MistakeRun.start(trial, { isStandalone: trial.has('standalone', 4), configs: {} })
    const { cluster, client } = run
    const { time, ids } = cluster
    await time.until(createTopics(client, [{ ...MORNING, assignments: [[...ids]] }]))
    const producer = new Producer(client)
    await time.until(producer.send(MORNING.name, { value: 'a' }))
    await time.until(producer.close())
    await runFor(run, ROUND_MS)
    const wrongMs = trial.pick('years-wrong', WRONG_MS)
    const isReplaced = ids.length > 1 && trial.has('new-disk')
    const isAhead = trial.has('clock-ahead')
    const areAllWrong = trial.has('all-clocks', 3)
    if (areAllWrong) await skipTime(run, { skippedMs: wrongMs, isReplaced })
    else await setOneClock(run, { aheadMs: isAhead ? wrongMs : -wrongMs, isReplaced })
    await runFor(run, ROUND_MS)
    await run.pass(trial.faultsMs)
    const isKept = async () => (await retained(run, [MORNING.name], { waits: false })).length === ids.length
    await run.passUntil(() => cluster.image.topicsByName.get(MORNING.name)!.partitions[0]!.isr.length === ids.length)
    const early = (await isKept()) ? [] : [`deleted: ${MORNING.name} has expired early`]
    await runFor(run, 6 * HOUR_MS)
    // A clock that was ahead has dated the copies in the future. A sole broker that follows its clock back drops
    // the periods in between.
    const mayBeLate = !areAllWrong && ((isAhead && isReplaced) || ids.length === 1)
    const late = mayBeLate ? [] : await retained(run, [MORNING.name])
    return [...(await run.finish()), ...early, ...late]
  },
}

/** Hours are too long to simulate, so they are skipped. */
async function runFor(run: MistakeRun, ms: number): Promise<void> {
  run.cluster.time.stall(ms)
  await run.pass(run.trial.faultsMs)
}

/** Starts the affected broker, which has stopped. */
async function start(run: MistakeRun, { isReplaced }: { readonly isReplaced: boolean }): Promise<void> {
  if (isReplaced) run.trial.log(`broker ${run.id} gets a new disk`)
  if (isReplaced) run.cluster.replaceDisk(run.id)
  await run.restart()
}

/** The affected broker may start only when the others have long vouched for the new time. */
async function skipTime(run: MistakeRun, options: { skippedMs: number; isReplaced: boolean }): Promise<void> {
  const { cluster, trial, id } = run
  const startsLate = options.isReplaced || trial.has('late-start')
  const others = trial.has('suspension') ? [] : cluster.ids.filter((other) => other !== id)
  if (startsLate) await run.stop()
  // The others would otherwise stop before they have noticed that, and their partitions would wait for it.
  await run.pass(trial.faultsMs)
  for (const other of others) await cluster.stopBroker(other)
  trial.log(`all clocks jump by ${options.skippedMs} ms`)
  cluster.time.jumpWall(options.skippedMs)
  await cluster.time.until(Promise.all(others.map((other) => cluster.launchBroker(other))))
  await run.pass(trial.faultsMs)
  await runFor(run, 2 * HOUR_MS)
  if (startsLate) await start(run, options)
  await runFor(run, 2 * HOUR_MS)
}

async function setOneClock(run: MistakeRun, options: { aheadMs: number; isReplaced: boolean }): Promise<void> {
  const { cluster, trial, id } = run
  const jump = async (byMs: number, { restarts, isReplaced }: { restarts: boolean; isReplaced: boolean }) => {
    if (restarts) await run.stop()
    trial.log(`the clock of broker ${id} jumps by ${byMs} ms`)
    cluster.jumpClock(id, byMs)
    if (restarts) await start(run, { isReplaced })
    await run.pass(trial.faultsMs)
  }
  const { aheadMs, isReplaced } = options
  await jump(aheadMs, { restarts: isReplaced || trial.has('wrong-clock-at-start'), isReplaced })
  await runFor(run, 2 * HOUR_MS)
  await cluster.time.until(commitIdleGroups(run.client))
  await runFor(run, 2 * HOUR_MS)
  await jump(-aheadMs, { restarts: trial.has('right-clock-at-start'), isReplaced: false })
}
