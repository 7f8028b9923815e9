/** Runs the policy against a model of a cluster, in which a move takes one step, so that a week takes seconds. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { keyOf } from '../cluster-state.ts'
import { NO_CAPACITY, type Snapshot } from '../snapshot.ts'
import { Policy } from './policy.ts'
import type { BalancerStatus, ReasonedMove } from './status.ts'

const MB = 1e6
const GB = 1e9
const MINUTE_MS = 60_000
const DAY_MINUTES = 24 * 60
const SETTINGS = {
  isEnabled: true,
  brokerFailureMs: 15 * MINUTE_MS,
  bytesPerSecond: MB,
  excludedTopics: [],
  excludedBrokers: [],
}

class Model {
  readonly replicas: (readonly number[])[]
  readonly gone = new Set<number>()
  readonly copies: ReasonedMove[] = []
  readonly cordoned = new Set<number>()
  /** The brokers whose replicas are out of the ISR. */
  readonly lagging = new Set<number>()
  /** Whether the cluster rejects every move. */
  isRejecting = false
  policy = new Policy()
  minute = 0
  status: BalancerStatus | null = null
  bytesOf = (_partition: number): number => GB
  trafficOf = (_partition: number): number => 0
  diskOf = (_broker: number): number => 1000 * GB
  readonly #ids: readonly number[]

  constructor({ brokers, partitions, factor }: { brokers: number; partitions: number; factor: number }) {
    this.#ids = Array.from({ length: brokers }, (_, i) => i + 1)
    this.replicas = Array.from({ length: partitions }, (_, i) =>
      Array.from({ length: factor }, (_, step) => ((i + step) % brokers) + 1),
    )
  }

  get copiedBytes(): number {
    return this.copies.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  usedBy(id: number): number {
    return this.replicas.reduce((sum, replicas, i) => sum + (replicas.includes(id) ? this.bytesOf(i) : 0), 0)
  }

  run(minutes: number): void {
    for (const end = this.minute + minutes; this.minute < end; this.minute++) {
      const snapshot = this.#snapshot()
      const traffic = new Map(
        snapshot.state.partitions.map((one) => [
          keyOf(one),
          { bytesIn: this.trafficOf(one.partition), bytesOut: 0, requests: 0 },
        ]),
      )
      const { start, status } = this.policy.decide(
        { nowMs: this.minute * MINUTE_MS, snapshot, traffic, isOwn: () => true },
        SETTINGS,
      )
      this.status = status
      if (this.isRejecting) {
        this.policy.putBack(start)
        continue
      }
      for (const move of start) this.replicas[move.partition] = move.to
      this.copies.push(...start.filter(({ bytes }) => bytes > 0))
    }
  }

  /** Each broker is away for five minutes, and the balancer starts afresh with the controller. */
  rollingRestart(): void {
    for (const id of this.#ids) {
      this.gone.add(id)
      if (id === 1) this.policy = new Policy()
      this.run(5)
      this.gone.delete(id)
      this.run(2)
    }
  }

  #snapshot(): Snapshot {
    const ids = this.#ids.filter((id) => !this.gone.has(id))
    const partitions = this.replicas.map((replicas, partition) => {
      const leader = replicas.find((id) => ids.includes(id)) ?? -1
      const lagging = replicas.filter((id) => this.lagging.has(id))
      return { topic: 't', partition, replicas, leader, lagging, bytes: this.bytesOf(partition), isMoving: false }
    })
    const directories = ids.map((nodeId) => {
      const held = partitions.filter(({ replicas }) => replicas.includes(nodeId))
      const replicas = held.map((one) => ({ ...one, sizeBytes: one.bytes, offsetLag: 0, isFuture: false }))
      const totalBytes = this.diskOf(nodeId)
      return {
        nodeId,
        path: '/data',
        error: null,
        isCordoned: false,
        totalBytes,
        usableBytes: totalBytes - this.usedBy(nodeId),
        replicas,
      }
    })
    const brokers = directories.map(({ nodeId: id, totalBytes, usableBytes }) => {
      const freeBytes = this.cordoned.has(id) ? NO_CAPACITY : Math.max(0, usableBytes - totalBytes / 10)
      return { id, rack: null, freeBytes }
    })
    return { state: { brokers, partitions }, running: [], directories }
  }
}

/**
 * Runs a week, or two days outside the nightly tier, with a rolling restart each day. Returns the bytes that were copied
 * on each day.
 */
function week(model: Model): number[] {
  return Array.from({ length: IS_NIGHTLY ? 7 : 2 }, (_, day) => {
    const before = model.copiedBytes
    model.rollingRestart()
    model.run((day + 1) * DAY_MINUTES - model.minute)
    return model.copiedBytes - before
  })
}

/** A wave from 0 to 1 and back, whose peak comes for the partitions of one broker after another. */
const swing = (model: Model, periodMinutes: number) => (partition: number) =>
  (1 + Math.sin(2 * Math.PI * (model.minute / periodMinutes + (partition % 6) / 6))) / 2

for (const [name, periodMinutes] of [
  ['day', DAY_MINUTES],
  ['minute', 3],
] as const) {
  test(`daily rolling restarts, with traffic that swings by the ${name}, copy less than a tenth of the bytes`, (t) => {
    const model = new Model({ brokers: 6, partitions: 48, factor: 3 })
    const wave = swing(model, periodMinutes)
    model.trafficOf = (partition) => MB * wave(partition)
    t.diagnostic(`copied of 144 GB: ${week(model).map((bytes) => bytes / GB)}`)
    assert.ok(model.copiedBytes <= 14.4 * GB, `${model.copiedBytes / GB} GB`)
  })
}

test('however the sizes swing, a partition is copied at most once a day', () => {
  const model = new Model({ brokers: 6, partitions: 48, factor: 1 })
  const wave = swing(model, 120)
  model.bytesOf = (partition) => Math.round(GB * (0.1 + wave(partition) ** 4))
  model.run(DAY_MINUTES)
  assert.ok(model.copies.length > 0)
  assert.equal(new Set(model.copies.map(keyOf)).size, model.copies.length)
})

test('replicas are copied for traffic only after an hour of watching it', () => {
  const model = new Model({ brokers: 3, partitions: 9, factor: 1 })
  model.trafficOf = (partition) => (partition % 3 === 0 ? MB : 0)
  model.run(59)
  assert.deepEqual(model.copies, [])
  model.run(30)
  assert.deepEqual([0, 3, 6].map((partition) => model.replicas[partition]![0]).sort(), [1, 2, 3])
})

test('empty partitions are spread although the bytes are even', () => {
  const model = new Model({ brokers: 2, partitions: 6, factor: 1 })
  model.bytesOf = (partition) => (partition < 2 ? GB : 0)
  model.replicas.fill([1], 2)
  model.run(5)
  assert.deepEqual([model.replicas.filter(([id]) => id === 2).length, model.copiedBytes], [3, 0])
})

test('a disk that is filling up is relieved, and is not filled again', () => {
  const model = new Model({ brokers: 4, partitions: 40, factor: 2 })
  model.diskOf = (id) => (id === 1 ? 22 * GB : 100 * GB)
  model.run(2 * DAY_MINUTES)
  assert.deepEqual([model.usedBy(1), model.copiedBytes], [17 * GB, 3 * GB])
  assert.equal(model.copies[0]!.reason, '/data of broker 1 is 91% full')
})

test('healing fills no disk beyond its reserve, and says what is left', () => {
  const model = new Model({ brokers: 4, partitions: 40, factor: 2 })
  model.diskOf = () => 26 * GB
  model.gone.add(4)
  model.run(60)
  assert.deepEqual(
    [1, 2, 3].map((id) => model.usedBy(id) / GB),
    [23, 23, 23],
  )
  assert.equal(model.status!.state, 'blocked')
  assert.match(model.status!.message, /on failed broker 4: 11\. .* free up disk space/)
})

test('the time for which a broker has been gone starts again after a gap in the observations', () => {
  const model = new Model({ brokers: 4, partitions: 4, factor: 2 })
  model.gone.add(4)
  model.run(10)
  model.minute += 10
  model.run(15)
  assert.deepEqual(model.copies, [])
  model.run(2)
  assert.equal(model.usedBy(4), 0)
})

/** Returns a model whose last broker is empty. */
function grown(layout: { brokers: number; partitions: number; factor: number }): Model {
  const model = new Model(layout)
  model.replicas.splice(0, Infinity, ...new Model({ ...layout, brokers: layout.brokers - 1 }).replicas)
  return model
}

test('moves that the cluster has rejected do not count as the copy of the day', () => {
  const model = grown({ brokers: 4, partitions: 12, factor: 3 })
  model.isRejecting = true
  model.run(30)
  model.isRejecting = false
  model.run(10)
  assert.equal(model.usedBy(4), 9 * GB)
})

test('a disk is relieved although it is so full that its replicas have left the ISR', () => {
  const model = new Model({ brokers: 4, partitions: 40, factor: 2 })
  model.diskOf = (id) => (id === 1 ? 20 * GB : 100 * GB)
  model.lagging.add(1)
  model.run(10)
  assert.equal(model.usedBy(1), 16 * GB)
})

test("an operator's move is not undone, although it was too quick to be seen in progress", () => {
  const model = new Model({ brokers: 3, partitions: 3, factor: 1 })
  model.run(10)
  model.replicas[0] = [2]
  model.run(1)
  assert.match(model.status!.message, /^Another client/)
  model.run(60)
  assert.deepEqual(model.replicas[0], [2])
})

test('drained brokers that keep running do not keep the leaders uneven', () => {
  const model = new Model({ brokers: 6, partitions: 12, factor: 3 })
  for (const id of [4, 5, 6]) model.cordoned.add(id)
  model.replicas.fill([1, 2, 3])
  model.run(30)
  assert.deepEqual(
    [1, 2, 3].map((id) => model.replicas.filter(([leader]) => leader === id).length),
    [4, 4, 4],
  )
})

test('the status names an overloaded broker while no move may relieve it', () => {
  const model = new Model({ brokers: 3, partitions: 9, factor: 1 })
  model.trafficOf = (partition) => (partition % 3 === 0 ? MB : 0)
  model.run(30)
  assert.match(model.status!.message, /^No move is possible now, although broker 1 has 300% of the mean load/)
  model.run(60)
  assert.equal(model.status!.message, 'The replicas, bytes and traffic are even')
})

test('the restart of one of three hosts blocks nothing, and a fourth host replaces one that has failed', () => {
  const model = grown({ brokers: 4, partitions: 6, factor: 3 })
  model.gone.add(3).add(4)
  model.run(15)
  assert.equal(model.status!.state, 'waiting')
  model.run(1)
  assert.equal(model.status!.state, 'blocked')
  model.gone.delete(4)
  model.run(2)
  assert.deepEqual([model.usedBy(3), model.usedBy(4)], [0, 6 * GB])
})

for (const smallBytes of [0, 1000, MB])
  test(`7 large partitions and 120 of ${smallBytes} bytes spread evenly as the cluster grows, and then stay`, () => {
    const model = new Model({ brokers: 6, partitions: 127, factor: 3 })
    model.replicas.splice(0, Infinity, ...new Model({ brokers: 3, partitions: 127, factor: 3 }).replicas)
    model.bytesOf = (partition) => (partition < 7 ? GB : smallBytes)
    model.trafficOf = (partition) => (partition < 7 ? MB : 1000)
    for (const ids of [
      [1, 2, 3, 4],
      [1, 2, 3, 4, 5, 6],
    ]) {
      model.gone.clear()
      for (const id of [5, 6]) if (!ids.includes(id)) model.gone.add(id)
      model.run(3)
      // The controller fails in the middle of the moves.
      model.policy = new Policy()
      model.run(40)
      for (const counted of [model.replicas.flat(), model.replicas.map(([leader]) => leader)]) {
        const counts = ids.map((id) => counted.filter((one) => one === id).length)
        const mean = counted.length / ids.length
        assert.ok(
          counts.every((count) => Math.abs(count - mean) <= mean / 5),
          `${counts}`,
        )
      }
      const large = ids.map((id) => model.replicas.slice(0, 7).filter((one) => one.includes(id)).length)
      assert.equal(Math.max(...large) - Math.min(...large), 1)
    }
    for (const { bytes, reason } of model.copies) assert.equal(bytes >= GB, /^evens out bytes/.test(reason), reason)
    const settled = model.replicas.join(' ')
    model.policy = new Policy()
    model.run(50)
    assert.equal(model.replicas.join(' '), settled)
  })

test('a cluster within the limits gets no move, although it is beyond the aims', () => {
  const model = new Model({ brokers: 2, partitions: 100, factor: 1 })
  model.replicas.fill([1], 2, 60).fill([2], 60)
  model.bytesOf = (partition) => [109 * GB, 91 * GB][partition] ?? 0
  model.run(90)
  assert.deepEqual([model.replicas.filter(([id]) => id === 1).length, model.copiedBytes], [59, 0])
  assert.equal(model.status!.message, 'The replicas, bytes and traffic are even')
})

test('spreading a new topic copies no large partition', () => {
  const model = new Model({ brokers: 2, partitions: 300, factor: 1 })
  model.replicas.fill([1], 0, 54).fill([2], 54, 100).fill([1], 100)
  model.bytesOf = (partition) => (partition < 100 ? GB : 0)
  model.run(30)
  assert.deepEqual([model.replicas.filter(([id]) => id === 1).length, model.copiedBytes], [157, 0])
})

test('the empty replicas of a failed broker are spread over all the others', () => {
  const model = new Model({ brokers: 4, partitions: 123, factor: 2 })
  model.bytesOf = (partition) => (partition < 3 ? (partition + 1) * GB : 0)
  model.gone.add(4)
  model.run(25)
  const healed = [1, 2, 3].map((id) => model.replicas.filter((one) => one.includes(id)).length)
  assert.ok(Math.max(...healed) - Math.min(...healed) <= 2, `${healed}`)
})

test('uneven counts alone cause no copy of a large partition, and the status says so', () => {
  const model = new Model({ brokers: 2, partitions: 24, factor: 1 })
  model.replicas.fill([1], 0, 4).fill([2], 4)
  model.bytesOf = (partition) => (partition < 4 ? 50 * GB : 10 * GB)
  model.run(90)
  assert.deepEqual(model.copies, [])
  assert.match(model.status!.message, /broker 1 has 33% of the mean of 12 replicas.* ottla cluster plan$/)
})
