/**
 * Compares random applications with their model: in memory with a random schedule of tasks, and on the real runtime
 * with a broker. To search further, set STREAMS_SEEDS to a range such as 100-2000.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Random, seededRandom } from '@ottla/base'
import { createTopics } from '@ottla/client/admin'
import { AssignedConsumer } from '@ottla/client/consumer'
import { Producer, type ProducerRecord } from '@ottla/client/producer'
import { MemoryCluster } from './driver/memory-cluster.ts'
import type { RunningStreams, StreamsRunOptions } from './index.ts'
import { END_RESEND_MS } from './task/packs.ts'
import { MemoryStateDirectory } from './testing/memory-state-file.ts'
import { OUTPUT, RandomApplication } from './testing/random-application.ts'
import { RuntimeFixture } from './testing/runtime-fixture.ts'

async function forSeeds(count: number, run: (seed: number, random: Random) => Promise<void>): Promise<void> {
  const [from = 0, to = count] = process.env.STREAMS_SEEDS?.split('-').map(Number) ?? []
  const failures: string[] = []
  for (let seed = from; seed < to; seed++) {
    await run(seed, seededRandom(seed)).catch((error) => failures.push(`seed ${seed}: ${error}`))
  }
  assert.deepEqual(failures, [])
}

function assertNone(differences: readonly string[]): void {
  assert.ok(differences.length === 0, `${differences.length} differences: ${differences.slice(0, 4).join(', ')}`)
}

async function checkQueries(model: RandomApplication, state: Pick<RunningStreams, 'query'>): Promise<void> {
  for (const one of model.tables) {
    const reader = state.query(one.table)
    await Promise.all(model.lookups(one).map(async ([key, n]) => assert.equal((await reader.get(key))?.box.n, n)))
    assert.equal((await Array.fromAsync(reader.entries())).length, one.rows.size)
  }
}

test('random applications match their model under any schedule of tasks and restarts', async () => {
  await forSeeds(20, async (seed, random) => {
    const model = new RandomApplication(seed)
    const cluster = new MemoryCluster(model.app.compile(), () => model.partitions)
    for (const [topic, record] of model.rows) cluster.append(topic, record)
    for (let step = random.below(200); step > 0 || model.records.length > 0; step--) {
      for (const [topic, record] of model.records.splice(0, random.below(4))) cluster.append(topic, record)
      cluster.isBounded = model.records.length === 0
      const task = cluster.tasks[random.below(cluster.tasks.length)]!
      if (random.below(4) === 0) cluster.close(task)
      await cluster.step(task, 1 + random.below(12))
    }
    cluster.isBounded = true
    await cluster.settle()
    cluster.nowMs += END_RESEND_MS
    await cluster.settle()
    assertNone(model.differences(cluster.records(OUTPUT.name)))
    assert.deepEqual(cluster.events, [])
    assert.ok(
      cluster.tasks.every(({ running }) => running!.task.isFinished),
      'a task has not finished',
    )
    await checkQueries(model, { query: (state) => state.readerOn(cluster) })
  })
})

test('random applications match their model when idle partitions advance event time, and tasks stall', async () => {
  await forSeeds(10, async (seed, random) => {
    const model = new RandomApplication(seed, 2 + random.below(12))
    const cluster = new MemoryCluster(model.app.compile(), () => model.partitions)
    const stalledUntilMs = cluster.tasks.map(() => 0)
    for (const [topic, record] of model.rows) cluster.append(topic, record)
    for (const [topic, record] of model.records) {
      cluster.nowMs ||= record.timestampMs! - random.below(30)
      while (cluster.nowMs < record.timestampMs!) {
        for (const [index, task] of cluster.tasks.entries()) {
          if (random.below(30) === 0) stalledUntilMs[index] = cluster.nowMs + random.below(50)
          if (random.below(60) === 0) cluster.close(task)
          if (cluster.nowMs >= stalledUntilMs[index]!) await cluster.step(task, 1 + random.below(20))
        }
        cluster.nowMs = Math.min(record.timestampMs!, cluster.nowMs + 1 + random.below(6))
      }
      cluster.append(topic, record)
    }
    for (let round = 0; round < 30; round++, cluster.nowMs += 100) await cluster.settle()
    assert.deepEqual(cluster.events, [])
    assertNone(model.differences(cluster.records(OUTPUT.name)))
  })
})

test('random applications match their model on instances that stop, fail and lose their state', async () => {
  await forSeeds(3, (seed, random) =>
    RuntimeFixture.run(async (fixture) => {
      const model = new RandomApplication(seed)
      const { client } = fixture
      const names = [...model.app.compile().sourceTopics, OUTPUT.name]
      await createTopics(
        client,
        names.map((name) => ({
          name,
          partitions: name === OUTPUT.name ? 1 : model.partitions,
          configs: { 'retention.ms': '-1' },
        })),
      )
      const directories = [new MemoryStateDirectory(), new MemoryStateDirectory()]
      const optionsOf = (index: number): StreamsRunOptions => ({
        ...fixture.options(),
        openStateFile: directories[index]!.open,
        cacheBytesMax: [0, 3000, 1e8][random.below(3)]!,
        commitIntervalMs: [10, 100][random.below(2)]!,
        standbys: random.below(2),
      })
      await disturb(model, { fixture, random, directories, optionsOf })
      await model.app.run({ ...optionsOf(0), until: 'end' })
      await using running = await model.app.start(optionsOf(random.below(2)))
      await checkQueries(model, running)
      const assignments = [{ topic: OUTPUT.name, partition: 0, from: 'beginning', until: 'end' } as const]
      await using reader = await AssignedConsumer.open(client, { assignments, isolation: 'read_committed' })
      assertNone(model.differences(await Array.fromAsync(reader.records())))
    }),
  )
})

interface Run {
  readonly fixture: RuntimeFixture
  readonly random: Random
  readonly directories: readonly MemoryStateDirectory[]
  optionsOf(index: number): StreamsRunOptions
}

/** Produces the input in bursts, while two instances start and stop, and their handlers fail. */
async function disturb(model: RandomApplication, { fixture, random, directories, optionsOf }: Run): Promise<void> {
  await using producer = new Producer(fixture.client)
  const send = (records: [string, ProducerRecord][]) =>
    Promise.all(records.map(([topic, record]) => producer.send(topic, record)))
  const failures: string[] = []
  const instances: (RunningStreams | null)[] = [null, null]
  await send(model.rows)
  while (model.records.length > 0) {
    const index = random.below(2)
    await instances[index]?.close()
    if (random.below(3) === 0) directories[index]!.lose()
    model.callsUntilFailure = Infinity
    instances[index] = await model.app.start(optionsOf(index))
    instances[index].closed.catch((error) => /planted failure/.test(error.message) || failures.push(String(error)))
    if (random.below(2) === 0) model.callsUntilFailure = random.below(100)
    for (let burst = 0; burst < 3; burst++) {
      await send(model.records.splice(0, random.below(16)))
      await fixture.broker.time.sleep(random.below(300))
    }
  }
  for (const instance of instances) await instance?.close()
  model.callsUntilFailure = Infinity
  assert.deepEqual(failures, [])
}
