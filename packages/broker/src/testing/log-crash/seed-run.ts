/**
 * The log crash test: runs one broker's logs through several process restarts on an in-memory disk, with one seed, and
 * compares them with models of what they must contain (log-model.ts). A process ends with a machine crash at a random
 * disk operation, a kill, or a clean shutdown. The next process starts by checking all logs.
 *
 * In a crash, the in-memory disk treats unsynced bytes and directory entries as a real disk does (disk.ts). Faults are
 * injected too: a write, an fsync or another operation fails, or the disk is temporarily full.
 */
import assert from 'node:assert/strict'
import { type Random, seededRandom } from '@ottla/base'
import { LOG_SUFFIX, type Log } from '@ottla/storage'
import type { IgnoredSync } from '@ottla/storage/testing/process-disk.ts'
import type { Partition } from '../../partition/partition.ts'
import { ACTIONS, type Action, releaseLease, type Scene } from './actions.ts'
import { type EventName, Events } from './events.ts'
import type { LogModel } from './log-model.ts'
import { LogMachine, LogProcess, ProcessEnded } from './log-process.ts'
import { checkIndexFiles, checkRecovered, checkTimestamps, type Ending } from './recovery-checks.ts'

const PROCESSES = 5
const STEPS_MAX = 70
/** Upper bounds on the number of disk operations before a crash. A small number crashes the process during startup. */
const CRASH_AFTER_OPERATIONS_MAX = [40, 150, 400]
const WEIGHTS = ACTIONS.reduce((sum, { weight }) => sum + weight, 0)
/** On average, a partition is moved to another log directory once per this many crashes. */
const MOVES_PER_MODEL = 2
/** The number of transcript lines in the error of a failed seed. */
const TRANSCRIPT_LINES = 40

export interface SeedRun {
  readonly transcript: readonly string[]
  readonly events: Events
}

/**
 * Runs the test with one seed. If a log violates a guarantee, throws an error with the seed and the end of the
 * transcript.
 */
export async function runSeed(
  seed: string,
  options: { lie?: IgnoredSync; onLine?: (line: string) => void } = {},
): Promise<SeedRun> {
  const run = new Run(seed, options)
  try {
    return await run.run()
  } catch (error) {
    const { stack, message } = error as Error
    const transcript = run.transcript.slice(-TRANSCRIPT_LINES).join('\n')
    throw new Error(`Seed ${seed}: ${message}\n${transcript}\n${stack}`, { cause: error })
  }
}

/** Thrown when a fault has stopped the broker, because none of its log directories is usable. */
class GaveUp extends Error {
  override readonly name = 'GaveUp'
}

interface Truncation {
  readonly model: LogModel
  readonly log: Log
  /** The log's offset range after the truncation. */
  readonly range: { readonly start: number; readonly end: number }
  readonly removesRecords: boolean
  readonly done: Promise<void>
}

interface ProcessPlan {
  readonly mayCrash: boolean
  readonly mayFail: boolean
  readonly steps: number
}

class Run {
  readonly transcript: string[] = []
  readonly #random: Random
  readonly #moves: Random
  readonly #machine: LogMachine
  readonly #events = new Events()
  readonly #onLine: (line: string) => void
  #ending: Ending = 'nothing'
  /** The partition instance that was last compared with each model in this process. */
  readonly #partitions = new Map<LogModel, Partition>()
  /**
   * Injected faults that may not have been triggered yet. They survive the end of the process, but not a crash of the
   * machine.
   */
  #faults = { sync: false, any: false }
  #processes = 0

  constructor(seed: string, { lie, onLine = () => {} }: { lie?: IgnoredSync; onLine?: (line: string) => void }) {
    this.#random = seededRandom(`run ${seed}`)
    this.#moves = seededRandom(`moves ${seed}`)
    this.#machine = new LogMachine(seed, { lie: lie ?? null })
    this.#onLine = onLine
  }

  async run(): Promise<SeedRun> {
    for (let i = 0; i < PROCESSES; i++) await this.#runProcess(this.#plan())
    // Finally, run one process without faults, and then another process that checks the result.
    await this.#runProcess({ mayCrash: false, mayFail: false, steps: this.#random.below(STEPS_MAX) })
    await this.#runProcess({ mayCrash: false, mayFail: false, steps: 0 })
    return { transcript: this.transcript, events: this.#events }
  }

  #plan(): ProcessPlan {
    const random = this.#random
    return { mayCrash: random.below(3) > 0, mayFail: random.below(3) === 0, steps: random.below(STEPS_MAX) }
  }

  async #runProcess(plan: ProcessPlan): Promise<void> {
    const { disk } = this.#machine
    this.#processes++
    disk.capacityBytes = Number.MAX_SAFE_INTEGER
    disk.crashAtOperation(Number.POSITIVE_INFINITY)
    if (this.#ending === 'crashed') this.#move()
    if (plan.mayCrash) {
      const after = CRASH_AFTER_OPERATIONS_MAX[this.#random.below(CRASH_AFTER_OPERATIONS_MAX.length)]!
      disk.crashAtOperation(disk.operations + 1 + this.#random.below(after))
    }
    const process = new LogProcess(this.#machine)
    const scene = this.#scene(process, plan)
    const progress = { phase: 'starting' as 'starting' | 'running' | 'stopping' }
    try {
      if (plan.mayFail) this.#failFirstSync()
      if (!(await this.#start(process))) return
      progress.phase = 'running'
      this.#partitions.clear()
      await this.#checkReopened(process)
      for (let step = 0; step < plan.steps; step++) await this.#step(scene)
      progress.phase = 'stopping'
      await this.#end(scene, plan)
    } catch (error) {
      if (!(error instanceof GaveUp) && (!process.hasCrashed || isBroken(error))) throw error
      if (progress.phase !== 'running') this.#count(`machine crashed while ${progress.phase}`)
      await this.#crash(process)
    }
    checkFailures(process)
  }

  /** Simulates an operator who moves a partition to another log directory before the next start. */
  #move(): void {
    const { models } = this.#machine
    const model = models[this.#moves.below(MOVES_PER_MODEL * models.length)]
    // Do not move a partition with deleted records. The checkpoint with its log start offset is not moved, so those
    // records would reappear.
    if (model === undefined || model.startRequested > 0 || !this.#machine.move(model)) return
    this.#count('moved to another log directory after a crash')
    this.#note('move', model.name)
  }

  /** Makes the next fsync of a segment fail. This often hits the fsync during startup. */
  #failFirstSync(): void {
    const { disk, models } = this.#machine
    const model = models[this.#random.below(models.length)]!
    const directory = this.#machine.paths.map((path) => `${path}/${model.name}`).find((path) => disk.exists(path))
    const name = directory && disk.list(directory).findLast((file) => file.name.endsWith(LOG_SUFFIX))?.name
    if (name === undefined) return
    disk.failNext({ operation: 'sync', path: `${directory}/${name}`, code: 'EIO' })
    this.#faults.any = true
    this.#faults.sync = true
    this.#note('fail the first sync', `${directory}/${name}`)
  }

  #scene(process: LogProcess, { mayFail }: ProcessPlan): Scene {
    const count = (event: EventName) => this.#count(event)
    return { process, random: this.#random, count, faults: this.#faults, mayFail, leases: [] }
  }

  /**
   * Starts the process. Returns false if startup failed because of a fault that was injected into the previous process.
   */
  async #start(process: LogProcess): Promise<boolean> {
    try {
      await process.start()
    } catch (error) {
      if (process.hasCrashed || !isInjected(error)) throw error
      return await this.#startFailed(process)
    }
    const areOpen = process.areAllOpen
    if (!(await process.allOpened())) return await this.#startFailed(process)
    if (!areOpen) this.#count('log came back during the start')
    if (process.wasCleanlyStopped && this.#ending === 'stopped') this.#count('recovered after a clean shutdown')
    for (const model of this.#machine.models) {
      const { lostBatches } = await checkRecovered(process, model, this.#ending)
      if (lostBatches > 0) this.#count('unsynced batches lost')
      const { logStartOffset, logEndOffset } = process.find(model).log
      this.#note('found', `${model.name} [${logStartOffset}, ${logEndOffset}), lost ${lostBatches}`)
      await checkTimestamps(process, model, this.#random)
    }
    this.#countRecovery(process)
    return true
  }

  async #startFailed(process: LogProcess): Promise<false> {
    assert.ok(this.#faults.any, 'Without injected faults, startup must open every log')
    this.#count('start failed')
    this.#note('start', 'failed')
    await this.#crash(process)
    return false
  }

  /** Checks the logs that were reopened after a failure. They may lack the batches that had not been written. */
  async #checkReopened(process: LogProcess): Promise<void> {
    for (const model of this.#machine.models) {
      const partition = process.find(model)
      const known = this.#partitions.get(model)
      if (known === partition || partition.isOffline) continue
      this.#partitions.set(model, partition)
      if (known === undefined) continue
      await checkRecovered(process, model, 'reopened')
      this.#count('log came back')
      this.#note('came back', `${model.name} ends at ${partition.logEndOffset}`)
    }
  }

  #countRecovery({ logger }: LogProcess): void {
    for (const { message } of logger.lines) {
      if (message.startsWith('Recovering a log from its recovery')) this.#count('recovery began at a checkpoint')
      if (message.startsWith('Truncated an incomplete write')) this.#count('recovery truncated a torn write')
      if (message.startsWith('Removed the segments after')) this.#count('recovery removed segments after a gap')
    }
  }

  async #step(scene: Scene): Promise<void> {
    const { process } = scene
    const act = this.#act()
    const models = this.#machine.models
    const model = models[this.#random.below(models.length)]!
    const wereOffline = this.#offline(process)
    const outcome = await act.run(scene, model)
    this.#note(act.name, `${model.name} ${outcome}`)
    if (process.hasCrashed) throw new ProcessEnded()
    await this.#checkReopened(process)
    if (process.failures.length > 0)
      throw this.#faults.any && isInjected(process.failures[0]) ? new GaveUp() : process.failures[0]
    for (const one of this.#machine.models) this.#checkWatermark(process, one)
    if (process.isJournalNeeded) this.#count('durable in the journal alone')
    if (process.journalFiles > 1) this.#count('journal began another file')
    if (this.#offline(process) > wereOffline) this.#count('log went offline')
  }

  #act(): Action {
    let drawn = this.#random.below(WEIGHTS)
    for (const act of ACTIONS) {
      drawn -= act.weight
      if (drawn < 0) return act
    }
    throw new Error('No action was selected')
  }

  #offline(process: LogProcess): number {
    return this.#machine.models.filter((model) => process.find(model).isOffline).length
  }

  /**
   * Checks that the high watermark never decreases and never passes an acks=all batch that is not durable. Also
   * verifies the log's invariants.
   */
  #checkWatermark(process: LogProcess, model: LogModel): void {
    const partition = process.find(model)
    const { highWatermark, log } = partition
    assert.ok(highWatermark >= model.highWatermark, `${model.name}: the high watermark decreased`)
    model.highWatermark = highWatermark
    model.writtenEnd = log.writtenOffset
    if (partition.isOffline) return
    if (model.isRetained && log.logStartOffset > model.startReported) this.#count('retention deleted segments')
    model.startSeen(log.logStartOffset)
    const limit = model.writeCaching ? log.writtenOffset : model.firstUnsyncedAll(log.syncedOffset)
    assert.ok(highWatermark <= limit, `${model.name}: the high watermark has passed a batch that is not durable`)
    log.verify()
  }

  async #end(scene: Scene, plan: ProcessPlan): Promise<void> {
    const { process, faults } = scene
    for (const held of scene.leases) releaseLease(held)
    const isLast = !plan.mayCrash && !plan.mayFail
    const truncation = !isLast && this.#random.below(4) === 0 ? this.#truncate(process) : null
    // In half of the cases, the process ends without waiting for the truncation.
    const isAwaited = this.#random.below(2) === 0
    if (truncation !== null && isAwaited) await this.#truncated(process, truncation)
    if (!isLast && this.#random.below(3) === 0) return await this.#kill(process)
    const directories = this.#machine.models.map((model) => process.find(model).log.directory)
    await this.#checkReopened(process)
    // An offline log may be reopened while the broker stops, and then lacks the batches that had not been written.
    const wereOffline = this.#offline(process) > 0
    const isWhole = await process.stop()
    if (truncation !== null && !isAwaited) await this.#truncated(process, truncation)
    assert.ok(isWhole || faults.any, 'Without faults, all logs close cleanly')
    this.#note('stop', isWhole ? 'whole' : 'not whole')
    this.#ending = isWhole ? (wereOffline ? 'killed' : 'stopped') : 'crashed'
    if (!isWhole) return
    this.#count('stopped in order')
    // Check the index files only if no fault was injected, because a fault that has not been triggered yet would fail
    // the check.
    if (!faults.any) for (const directory of directories) checkIndexFiles(this.#machine.disk, directory)
  }

  /** Begins to truncate a log as a follower does when its log diverges from the leader's. */
  #truncate(process: LogProcess): Truncation | null {
    const models = this.#machine.models.filter((model) => !process.find(model).isOffline)
    const model = models[this.#random.below(Math.max(1, models.length))]
    if (model === undefined) return null
    this.#machine.disk.releaseSyncs()
    const { log } = process.find(model)
    const start = log.logStartOffset
    const offset = start + this.#random.below(log.logEndOffset - start + 1)
    const retained = model.batches.filter(({ lastOffset }) => lastOffset < offset)
    const end = Math.max(start, (retained.at(-1)?.lastOffset ?? -1) + 1)
    model.truncatingTo = end
    this.#note('truncate', `${model.name} to ${offset}: ends at ${end}`)
    const done = log.changes.truncateTo(offset)
    done.catch(() => {})
    return { model, log, range: { start, end }, removesRecords: offset < log.logEndOffset, done }
  }

  async #truncated(process: LogProcess, { model, log, range, removesRecords, done }: Truncation): Promise<void> {
    try {
      await process.until(done)
    } catch (error) {
      if (process.hasCrashed || !isInjected((error as Error).cause ?? error)) throw error
      // The checkpoints could not be written, so nothing was truncated.
      if (log.isUsable) model.truncatingTo = null
      return
    }
    // Retention may have deleted all records that the truncation would have kept. The log is then empty.
    const isOvertaken = model.isRetained && log.logStartOffset === log.logEndOffset
    if (removesRecords)
      model.settle(isOvertaken ? log.logEndOffset : range.end, isOvertaken ? log.logStartOffset : range.start)
    model.truncatingTo = null
    this.#count('truncated')
  }

  async #kill(process: LogProcess): Promise<void> {
    // A process that is killed just as an fsync fails cannot record the failure for the next process.
    if (this.#faults.sync) await process.run(0)
    if (process.isJournalNeeded) this.#count('process killed with records in the journal alone')
    for (const model of this.#machine.models) model.writtenEnd = process.find(model).log.writtenOffset
    process.kill()
    this.#ending = 'killed'
    this.#count('process killed')
    this.#note('kill', '')
  }

  async #crash(process: LogProcess): Promise<void> {
    if (process.isJournalNeeded) this.#count('machine crashed with records in the journal alone')
    await process.crash()
    this.#faults = { sync: false, any: false }
    this.#ending = 'crashed'
    this.#count('machine crashed')
    this.#note('crash', '')
  }

  #count(event: EventName): void {
    this.#events.add(event)
  }

  #note(what: string, outcome: string): void {
    const line = `${this.#processes}.${this.#machine.disk.operations} ${what} ${outcome}`.trimEnd()
    this.transcript.push(line)
    this.#onLine(line)
  }
}

function isBroken(error: unknown): boolean {
  return (error as Error).name === 'AssertionError'
}

/** Whether an injected disk fault caused the error. */
function isInjected(error: unknown): boolean {
  for (let cause = error; cause instanceof Error; cause = cause.cause) if (cause.name === 'DiskError') return true
  return false
}

/** Fails the run if an assertion has failed, even if the broker logged the failure and continued. */
function checkFailures({ logger }: LogProcess): void {
  for (const { message, fields } of logger.lines) {
    const { error } = fields as { error?: Error }
    const isOurs = error?.name === 'AssertionError' || error instanceof TypeError || error instanceof RangeError
    assert.ok(!isOurs, `${message}: ${error?.stack}`)
  }
}
