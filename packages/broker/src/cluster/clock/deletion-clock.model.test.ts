/**
 * One or three brokers run, stop and lose their disks, and their clocks are wrong. No broker may find a
 * record older than the time for which some broker has run since it was written, and in the end all count that time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { MemoryDisk, SyncQueue } from '@ottla/base/disk'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { MemoryLogger } from '@ottla/base/testing/memory-logger.ts'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk, type Walk } from '@ottla/base/testing/walk.ts'
import { DAY_MS, deletionMsOf, deletionTime } from '@ottla/base/time'
import { DeletionClock } from './deletion-clock.ts'

const HOUR_MS = 3_600_000
const ROUND_MS = 10_001
/** The sum of the short steps and restarts of a walk, which count as witnessed. */
const TOLERANCE_MS = 20 * 60_000
const DIRECTORY = '/data'

class Machine {
  wrongMs = 0
  clock: DeletionClock | null = null
  disk!: MemoryDisk
  readonly name: number
  readonly #world: World

  constructor(name: number, world: World) {
    this.name = name
    this.#world = world
    this.replaceDisk()
  }

  replaceDisk(): void {
    this.disk = new MemoryDisk({ random: seededRandom('disk'), clock: this.#world.time })
    this.disk.makeDirectory(DIRECTORY)
  }

  async start(): Promise<void> {
    const { time, machines, records } = this.#world
    const others = machines.filter((one) => one !== this)
    this.clock = new DeletionClock({
      clock: { wallMs: () => time.wallMs() + this.wrongMs, monotonicMs: () => time.monotonicMs() },
      timers: time,
      logger: new MemoryLogger(),
      disk: this.disk,
      syncs: new SyncQueue(this.disk, { directories: [DIRECTORY] }),
      directories: [DIRECTORY],
      peers: () => others.map(({ name, clock }) => ({ id: name, domain: name, isLive: clock !== null })),
      timeOf: async (id) => machines[id]!.clock?.report() ?? null,
    })
    if (records.length === 0) this.clock.foundEmptyCluster()
    await time.until(this.clock.start())
  }

  async stop(): Promise<void> {
    await this.#world.time.until(this.clock![Symbol.asyncDispose]())
    this.clock = null
  }

  ageOf(timestampMs: number): number {
    return deletionMsOf(timestampMs, deletionTime(this.clock!)) - timestampMs
  }
}

class World {
  readonly time = new FakeTime({ wallMs: 1_700_000_000_000, isAlone: true })
  readonly machines: Machine[]
  /** Brokers that follow a wrong clock lose witnessed time. */
  isLate = false
  readonly records: { timestampMs: number; witnessedMs: number }[] = []

  constructor(count: number) {
    this.machines = Array.from({ length: count }, (_, name) => new Machine(name, this))
  }

  get running(): Machine[] {
    return this.machines.filter(({ clock }) => clock !== null)
  }

  async pass(ms: number): Promise<void> {
    if (this.running.length > 0) for (const record of this.records) record.witnessedMs += ms + ROUND_MS
    this.time.stall(ms)
    await this.time.run(ROUND_MS)
  }

  write(machine: Machine): void {
    this.records.push({ timestampMs: machine.clock!.wallMs(), witnessedMs: 0 })
  }

  check(): void {
    for (const machine of this.running)
      for (const { timestampMs, witnessedMs } of this.records) {
        const ageMs = machine.ageOf(timestampMs)
        assert.ok(ageMs <= witnessedMs + TOLERANCE_MS, `broker ${machine.name}: age ${ageMs} > ${witnessedMs}`)
      }
  }

  async startAll(): Promise<void> {
    for (const machine of this.machines) if (machine.clock === null) await machine.start()
    // Two jumps in a row are in doubt for two hours.
    for (const ms of [0, HOUR_MS, HOUR_MS, 0]) await this.pass(ms)
  }
}

/** The other brokers keep running meanwhile, because their downtime would be a second fault. */
async function setClockWrong(world: World, walk: Walk): Promise<void> {
  await world.startAll()
  const machine = walk.pick(world.machines)
  world.isLate ||= world.machines.length === 1
  const days = walk.pick([-30, -1, 1, 30])
  for (const wrongMs of [days * DAY_MS, 0]) {
    const restarts = walk.oneIn(2, 'at a start')
    if (restarts) await machine.stop()
    if (restarts && world.machines.length > 1 && walk.oneIn(2, 'on a new disk')) machine.replaceDisk()
    machine.wrongMs = wrongMs
    if (restarts) await machine.start()
    for (const ms of [0, 2 * HOUR_MS, walk.pick([0, 2 * DAY_MS])]) {
      await world.pass(ms)
      world.write(walk.pick(world.machines))
      world.check()
    }
  }
}

/** Most or all clocks are behind, and their brokers follow them. Another broker may be stopped meanwhile. */
async function setClocksBack(world: World, walk: Walk): Promise<void> {
  await world.startAll()
  world.isLate = true
  const { machines } = world
  const other = machines.length > 1 ? walk.pick(machines) : null
  const wrong = machines.filter((machine) => machine !== other || walk.oneIn(3, 'all clocks'))
  if (other !== null && walk.oneIn(2, 'one is stopped')) await other.stop()
  for (const wrongMs of [-walk.pick([1, 30]) * DAY_MS, 0]) {
    for (const machine of wrong) machine.wrongMs = wrongMs
    for (const ms of [0, 2 * HOUR_MS, 0, walk.pick([0, 2 * DAY_MS])]) {
      await world.pass(ms)
      world.write(walk.pick(world.running))
      world.check()
    }
  }
}

test('every broker counts the time that some broker has witnessed, and no other', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 1000 : 20 }, async (walk) => {
    const world = new World(walk.pick([1, 3]))
    const { machines, time, records } = world
    await world.startAll()
    world.write(machines[0]!)
    const some = (isRunning: boolean) => walk.some(machines.filter(({ clock }) => (clock !== null) === isRunning))
    await walk.take(
      30,
      {
        write: () => {
          for (const machine of some(true)) world.write(machine)
        },
        pass: [2, () => world.pass(walk.pick([0, HOUR_MS / 2, 2 * HOUR_MS, 10 * DAY_MS]))],
        suspend: () => time.jumpWall(walk.pick([HOUR_MS / 2, 10 * DAY_MS])),
        stop: [
          2,
          async () => {
            for (const machine of some(true)) await machine.stop()
          },
        ],
        start: async () => {
          for (const machine of some(false)) await machine.start()
        },
        'wrong clock': () => setClockWrong(world, walk),
        ...(walk.oneIn(2, 'with clocks behind') && { 'clocks behind': () => setClocksBack(world, walk) }),
      },
      () => world.check(),
    )
    await world.startAll()
    for (const machine of machines) {
      const [{ timestampMs, witnessedMs }] = records as [World['records'][number]]
      assert.ok(
        world.isLate || machine.ageOf(timestampMs) >= witnessedMs - TOLERANCE_MS,
        `broker ${machine.name} is late`,
      )
      await machine.stop()
    }
  })
})
