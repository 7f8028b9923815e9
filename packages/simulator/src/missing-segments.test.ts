/** What consumers and operators see while segments are missing. The scenario `missing-files` removes files at random. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Client } from '@ottla/client'
import { createTopics, deleteRecords, electLeaders } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { fileName, fileNamesIn } from '@ottla/storage'
import { SimulatedCluster } from './cluster.ts'
import { disklessSettings } from './topics.ts'

const DIRECTORY = '/data/t-0'
const NOTICED_MS = 8000
const OFTEN = {
  'log.initial.task.delay.ms': '500',
  'log.retention.check.interval.ms': '500',
  'log.cleaner.backoff.ms': '500',
}

/** A partition with a segment for each record. */
class Fixture implements AsyncDisposable {
  cluster!: SimulatedCluster
  client!: Client
  replicas!: readonly number[]

  static async start(replicas: number[], configs: Record<string, string> = {}, settings = {}): Promise<Fixture> {
    const one = new Fixture()
    one.cluster = await SimulatedCluster.start({ seed: 'missing segments', settings: { ...settings, ...OFTEN } })
    one.client = await one.cluster.client()
    one.replicas = replicas
    const topic = { name: 't', assignments: [replicas], configs: { 'min.insync.replicas': '1', ...configs } }
    await one.cluster.time.until(createTopics(one.client, [topic]))
    await one.produce('abcde')
    return one
  }

  get image() {
    return this.cluster.image.topicsByName.get('t')!.partitions[0]!
  }

  replica(id: number) {
    return this.cluster
      .serving(id)
      ?.partitions()
      .find(({ topicName }) => topicName === 't')
  }

  async produce(values: string): Promise<void> {
    const producer = new Producer(this.client)
    for (const value of values) {
      this.#roll()
      await this.cluster.time.until(producer.send('t', { key: value, value }))
    }
    await this.cluster.time.until(producer.close())
  }

  #roll(): void {
    for (const id of this.image.isr) this.replica(id)?.log.roll()
  }

  /** Aborts X and commits Y. Each record and each marker has a segment: X at 5, Y at 7, and their markers at 6 and 8. */
  async transact(values = 'XY', meanwhile = async () => {}): Promise<void> {
    const producer = new Producer(this.client, { transactionalId: 'x' })
    const abort = new Error('abort')
    for (const value of values) {
      this.#roll()
      const [sent, mayEnd] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      const ending = producer.transaction(async (transaction) => {
        await transaction.send('t', { key: value, value })
        sent.resolve()
        await mayEnd.promise
        if (value === 'X') throw abort
      })
      await this.cluster.time.until(sent.promise)
      await meanwhile()
      this.#roll()
      mayEnd.resolve()
      await this.cluster.time.until(ending.catch((error) => assert.equal(error, abort)))
      await this.cluster.time.run(200)
    }
    await this.cluster.time.until(producer.close())
  }

  async read(): Promise<string> {
    return (await this.cluster.time.until(readValues(this.client, 't', { isolation: 'read_committed' }))).join('')
  }

  removeMatching(id: number, names: RegExp): void {
    const disk = this.cluster.disk(id)
    for (const name of fileNamesIn(disk, DIRECTORY)) if (names.test(name)) disk.remove(`${DIRECTORY}/${name}`)
  }

  /** Moves all files of the segments away. */
  remove(id: number, ...offsets: number[]): void {
    const disk = this.cluster.disk(id)
    for (const name of fileNamesIn(disk, DIRECTORY))
      if (offsets.includes(Number.parseInt(name, 10))) disk.rename(`${DIRECTORY}/${name}`, `/${name}`)
  }

  putBack(id: number, ...offsets: number[]): void {
    for (const name of offsets.map((offset) => fileName(offset, '.log')))
      this.cluster.disk(id).rename(`/${name}`, `${DIRECTORY}/${name}`)
  }

  async restart(ids: readonly number[], whileStopped: () => void = () => {}): Promise<void> {
    for (const id of ids) await this.cluster.stopBroker(id)
    whileStopped()
    for (const id of ids) await this.cluster.startBroker(id)
    await this.settle()
  }

  /** Broker 3 leads without this segment, while broker 2, which has it, is down. */
  async leadWithout(offset: number): Promise<void> {
    await this.cluster.stopBroker(2)
    this.remove(3, offset)
    const leads = () => this.replica(3)?.isLeader === true && this.replica(3)!.log.missing.length > 0
    await this.cluster.time.untilTrue(leads, 10 * 60_000)
  }

  async settle(): Promise<void> {
    await this.cluster.time.run(2 * NOTICED_MS)
    await this.cluster.time.untilTrue(() => this.image.isr.length === this.replicas.length)
  }

  /** The gaps of each replica. */
  get gaps(): string[] {
    return this.replicas.map((id) =>
      this.replica(id)!
        .log.missing.map(({ from, to }) => `${from}-${to}`)
        .join(' '),
    )
  }

  /** The problem that the broker reports now. */
  problem(id: number): string | null {
    const last = this.cluster.logger(id).lines.findLast(({ fields }) => fields['task'] === 'missing-records')
    return last?.level === 'error' ? last.message : null
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.cluster.time.until(Promise.resolve(this.client[Symbol.asyncDispose]()))
    await this.cluster[Symbol.asyncDispose]()
  }
}

test('a replica whose middle segment has lost all its files fetches it again before it is in sync', async () => {
  await using one = await Fixture.start([3, 2])
  await one.cluster.stopBroker(3)
  one.remove(3, 1)
  await one.cluster.startBroker(3)
  await one.cluster.time.untilTrue(() => one.image.isr.length === 2)
  assert.deepEqual(one.gaps, ['', ''])
  await one.cluster.time.until(electLeaders(one.client, 'preferred'))
  assert.deepEqual([one.image.leader, await one.read()], [3, 'abcde'])
})

for (const [which, offsets, rest] of [
  ['oldest', [0, 1], 'cde'],
  ['middle', [1, 3], 'ace'],
  ['newest', [3, 4], 'abc'],
] as const) {
  test(`a sole replica serves and accepts records while its ${which} segments are away, and serves those again`, async () => {
    await using one = await Fixture.start([3])
    await one.restart([3], () => one.remove(3, ...offsets))
    assert.equal(await one.read(), rest)
    await one.produce('f')
    await one.restart([3])
    assert.equal(await one.read(), `${rest}f`)
    assert.match(one.problem(3)!, new RegExp(`t-0 with the offsets ${offsets[0]} to .* no replica has them`))
    await one.restart([3], () => one.putBack(3, ...offsets))
    assert.deepEqual([await one.read(), one.gaps], ['abcdef', ['']])
  })
}

test('a running broker notices that segments are removed, and that they are put back', async () => {
  await using one = await Fixture.start([3])
  one.remove(3, 0, 2)
  await one.settle()
  assert.equal(await one.read(), 'bde')
  assert.match(one.problem(3)!, /offsets 0 to 0, 2 to 2 are missing/)
  one.putBack(3, 0, 2)
  await one.settle()
  assert.deepEqual([await one.read(), one.problem(3)], ['abcde', null])
})

test('a sole replica that was killed waits for its newest segment, unless its topic may lose records', async () => {
  for (const mayLose of [false, true]) {
    await using one = await Fixture.start([3], { 'unclean.leader.election.enable': String(mayLose) })
    one.cluster.crashBroker(3, { power: false })
    one.remove(3, 4)
    await one.cluster.startBroker(3)
    await one.cluster.time.run(NOTICED_MS)
    assert.equal(one.replica(3)?.logEndOffset, mayLose ? 4 : undefined)
    if (mayLose) continue
    await one.restart([3], () => one.putBack(3, 4))
    assert.equal(await one.read(), 'abcde')
  }
})

test("the problem's remedies end it, and delete no record that is left", async () => {
  await using one = await Fixture.start([3, 2])
  await one.restart([3, 2], () => {
    for (const id of [3, 2]) one.remove(id, 0, 2)
  })
  assert.match(one.problem(3)!, /run: ottla topic delete-records t -p 0 --before 1$/)
  await one.cluster.time.until(deleteRecords(one.client, [{ topic: 't', partition: 0, beforeOffset: 1 }]))
  await one.settle()
  const [, marker] = /create the empty file "(.*)" there/.exec(one.problem(3)!)!
  await one.restart([3], () => one.cluster.disk(3).open(`${DIRECTORY}/${marker}`, { create: true }).close())
  assert.deepEqual([await one.read(), one.gaps, one.problem(2)], ['bde', ['', ''], null])
})

test('the replica that stopped first has the oldest segment, and is elected', async () => {
  await using one = await Fixture.start([3, 2])
  for (const id of [2, 3]) await one.cluster.stopBroker(id)
  one.remove(3, 0)
  for (const id of [3, 2]) await one.cluster.startBroker(id)
  await one.cluster.time.untilTrue(() => one.image.leader >= 0)
  assert.equal(one.image.leader, 2)
  await one.settle()
  assert.deepEqual([await one.read(), one.gaps], ['abcde', ['', '']])
})

test('replicas that have each lost other segments mend each other, and a consumer waits for that', async () => {
  await using one = await Fixture.start([3, 2, 1])
  for (const id of [1, 2, 3]) await one.cluster.stopBroker(id)
  one.remove(1, 0, 3)
  one.remove(2, 1, 3)
  one.remove(3, 0, 2)
  for (const id of [1, 2, 3]) await one.cluster.startBroker(id)
  assert.equal(await one.read(), 'abcde')
  await one.settle()
  assert.deepEqual(one.gaps, ['', '', ''])
})

test('a gap of all replicas reaches a rebuilt one as a gap, and a file that one gets back mends all', async () => {
  await using one = await Fixture.start([3, 2, 1])
  for (const id of one.replicas) one.remove(id, 0, 2)
  await one.settle()
  assert.equal(await one.read(), 'bde')
  await one.cluster.stopBroker(2)
  await one.cluster.disk(2).removeTree(DIRECTORY)
  await one.cluster.startBroker(2)
  await one.settle()
  assert.deepEqual(one.gaps, ['0-1 2-3', '0-1 2-3', '0-1 2-3'])
  const follower = one.image.leader === 1 ? 3 : 1
  one.putBack(follower, 0, 2)
  await one.settle()
  await one.settle()
  assert.deepEqual([await one.read(), one.gaps], ['abcde', ['', '', '']])
})

for (const mayLose of [false, true]) {
  test(`while a replica is down, a consumer ${mayLose ? 'of a topic that may lose records skips' : 'waits at'} a gap`, async () => {
    await using one = await Fixture.start([3, 2, 1], { 'unclean.leader.election.enable': String(mayLose) })
    await one.cluster.stopBroker(1)
    for (const id of [3, 2]) one.remove(id, 1)
    await one.cluster.time.run(10 * 60_000)
    let values: string | null = null
    const reading = readValues(one.client, 't').then((all) => (values = all.join('')))
    await one.cluster.time.run(NOTICED_MS)
    assert.equal(values, mayLose ? 'acde' : null)
    assert.match(one.problem(3)!, mayLose ? /consumers skip them/ : /consumers wait there/)
    await one.cluster.startBroker(1)
    assert.equal(await one.cluster.time.until(reading), mayLose ? 'acde' : 'abcde')
  })
}

test('compaction continues on both sides of a gap, whose segment can still return', async () => {
  await using one = await Fixture.start([3], { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '10000' })
  await one.restart([3], () => one.remove(3, 2))
  assert.deepEqual([await one.read(), one.replica(3)!.log.segmentCount], ['abde', 3])
  await one.restart([3], () => one.putBack(3, 2))
  assert.deepEqual([await one.read(), one.gaps], ['abcde', ['']])
})

test('neither DeleteRecords, nor retention or compaction before a crash, is taken for a loss', async () => {
  for (const configs of [{}, { 'retention.bytes': '150' }, { 'cleanup.policy': 'compact' }]) {
    await using one = await Fixture.start([3], { ...configs, 'file.delete.delay.ms': '0' })
    if (Object.keys(configs).length === 0)
      await one.cluster.time.until(deleteRecords(one.client, [{ topic: 't', partition: 0, beforeOffset: 2 }]))
    await one.cluster.time.untilTrue(() => one.replica(3)!.log.segmentCount < 5)
    one.cluster.crashBroker(3, { power: true })
    await one.cluster.startBroker(3)
    await one.settle()
    assert.deepEqual([one.gaps, one.problem(3)], [[''], null])
    assert.match(await one.read(), /cde$/)
  }
})

test('compaction keeps a tombstone while the segment with its key is missing', async () => {
  const compacted = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '10000', 'min.cleanable.dirty.ratio': '0' }
  await using one = await Fixture.start([3], { ...compacted, 'delete.retention.ms': '0' })
  const producer = new Producer(one.client)
  await one.cluster.time.until(producer.send('t', { key: 'c', value: null }))
  await one.cluster.time.until(producer.close())
  await one.restart([3], () => one.remove(3, 2))
  for (const value of 'fgh') {
    await one.produce(value)
    await one.settle()
  }
  await one.restart([3], () => one.putBack(3, 2))
  assert.match(await one.read(), /^ab(cdenull|de(null)?)fgh$/)
})

test('a tiered partition reads a missing segment from the object store', async () => {
  await using one = await Fixture.start([3], { 'remote.storage.enable': 'true' }, disklessSettings(600_000))
  await one.settle()
  await one.restart([3], () => one.remove(3, 0, 2))
  assert.deepEqual([await one.read(), one.gaps, one.replica(3)!.log.logStartOffset], ['abcde', [''], 3])
})

test('the remedy for the oldest segments of a compacted topic, which rejects DeleteRecords, ends the problem', async () => {
  await using one = await Fixture.start([3], { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '3600000' })
  await one.restart([3], () => one.remove(3, 0, 1))
  const [, marker] = /create the empty file "(.*)" there/.exec(one.problem(3)!)!
  await one.restart([3], () => one.cluster.disk(3).open(`${DIRECTORY}/${marker}`, { create: true }).close())
  assert.deepEqual([await one.read(), one.gaps, one.replica(3)!.logStartOffset], ['cde', [''], 2])
})

for (const offset of [5, 6]) {
  test(`after a crash, a transaction stays aborted when the segment with its ${offset === 5 ? 'record' : 'marker'} returns`, async () => {
    await using one = await Fixture.start([3])
    await one.transact('X')
    await one.produce('f')
    one.cluster.crashBroker(3, { power: false })
    one.cluster.disk(3).rename(`${DIRECTORY}/${fileName(offset, '.log')}`, `/${fileName(offset, '.log')}`)
    await one.cluster.startBroker(3)
    await one.restart([3], () => one.putBack(3, offset))
    assert.equal(await one.read(), 'abcdef')
  })
}

test('compaction keeps a transaction aborted while the segment with its records is missing', async () => {
  const compacted = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '10000', 'min.cleanable.dirty.ratio': '0' }
  await using one = await Fixture.start([3], compacted)
  await one.transact()
  await one.produce('f')
  await one.restart([3], () => one.remove(3, 5))
  assert.equal(one.replica(3)!.log.segmentCount, 3)
  await one.restart([3], () => one.putBack(3, 5))
  assert.equal(await one.read(), 'abcdeYf')
})

for (const isKilled of [false, true]) {
  for (const files of [/index$/, /(index|snapshot)$/, /txnindex$/, /(txnindex|checksums|snapshot)$|^\./]) {
    test(`aborted records stay hidden if ${files} is removed after a ${isKilled ? 'crash' : 'shutdown'}`, async () => {
      await using one = await Fixture.start([3], {}, { 'log.flush.offset.checkpoint.interval.ms': '1000' })
      await one.transact()
      await one.produce('f')
      await one.settle()
      if (isKilled) one.cluster.crashBroker(3, { power: false })
      else await one.cluster.stopBroker(3)
      one.removeMatching(3, files)
      await one.cluster.startBroker(3)
      assert.equal(await one.read(), 'abcdeYf')
    })
  }
}

for (const files of [/txnindex$/, /(txnindex|checksums)$/]) {
  test(`a running broker rebuilds a transaction index after ${files} is removed, and serves nothing wrong meanwhile`, async () => {
    await using one = await Fixture.start([3])
    await one.transact()
    await one.restart([3])
    one.removeMatching(3, files)
    assert.equal(await one.read(), 'abcdeY')
    await one.restart([3])
    assert.equal(await one.read(), 'abcdeY')
  })
}

test('a transaction whose marker is missing is hidden, and is decided when the marker returns', async () => {
  await using one = await Fixture.start([3])
  await one.transact('XYZ')
  await one.restart([3], () => one.remove(3, 6, 8))
  assert.equal(await one.read(), 'abcdeZ')
  await one.restart([3])
  assert.equal(await one.read(), 'abcdeZ')
  await one.restart([3], () => one.putBack(3, 6, 8))
  assert.equal(await one.read(), 'abcdeYZ')
})

test('a transaction stays aborted when its records return, although its marker was indexed without them', async () => {
  await using one = await Fixture.start([3])
  await one.transact()
  await one.restart([3], () => {
    one.remove(3, 5)
    one.removeMatching(3, /(txnindex|snapshot)$/)
  })
  await one.restart([3], () => one.putBack(3, 5))
  assert.equal(await one.read(), 'abcdeY')
  assert.doesNotMatch(fileNamesIn(one.cluster.disk(3), DIRECTORY).join(), /rescan/)
})

test('compaction waits for a missing marker, which may commit its transaction', async () => {
  const compacted = { 'cleanup.policy': 'compact', 'min.compaction.lag.ms': '10000', 'min.cleanable.dirty.ratio': '0' }
  await using one = await Fixture.start([3], compacted)
  await one.transact('XYZ')
  await one.produce('f')
  await one.restart([3], () => one.remove(3, 6, 8))
  assert.equal(await one.read(), 'abcdeZf')
  await one.restart([3], () => one.putBack(3, 6, 8))
  assert.equal(await one.read(), 'abcdeYZf')
})

test('a transaction stays hidden when the segment with its marker is given up', async () => {
  await using one = await Fixture.start([3])
  await one.transact()
  await one.restart([3], () => one.remove(3, 6))
  const [, marker] = /create the empty file "(.*)" there/.exec(one.problem(3)!)!
  await one.restart([3], () => one.cluster.disk(3).open(`${DIRECTORY}/${marker}`, { create: true }).close())
  assert.deepEqual([await one.read(), one.gaps], ['abcdeY', ['']])
})

test('a follower that copies a gap hides the transaction before it too', async () => {
  await using one = await Fixture.start([3, 2])
  await one.cluster.stopBroker(2)
  await one.transact()
  await one.restart([3], () => {
    one.remove(3, 6)
    void one.cluster.launchBroker(2)
  })
  await one.cluster.stopBroker(3)
  await one.cluster.time.run(2 * NOTICED_MS)
  assert.deepEqual([one.image.leader, one.replica(2)!.lastStableOffset], [2, 9])
  assert.equal(await one.read(), 'abcdeY')
})

test('a transaction that was given up stays hidden and ended when recovery scans its segment again', async () => {
  await using one = await Fixture.start([3])
  await one.transact('XY')
  await one.restart([3], () => one.remove(3, 6))
  const [, marker] = /create the empty file "(.*)" there/.exec(one.problem(3)!)!
  await one.restart([3], () => one.cluster.disk(3).open(`${DIRECTORY}/${marker}`, { create: true }).close())
  await one.restart([3], () => {
    one.remove(3, 2)
    one.removeMatching(3, /3\.snapshot$/)
  })
  await one.restart([3], () => one.putBack(3, 2))
  assert.equal(await one.read(), 'abcdeY')
})

test('a consumer waits before a transaction whose marker a replica that is down may have', async () => {
  await using one = await Fixture.start([3, 2])
  await one.transact('YZ')
  await one.leadWithout(6)
  const reading = readValues(one.client, 't', { isolation: 'read_committed' })
  await one.cluster.time.run(NOTICED_MS)
  await one.cluster.startBroker(2)
  assert.equal((await one.cluster.time.until(reading)).join(''), 'abcdeYZ')
})

test('no upload hides a transaction whose marker a replica that is down may have', async () => {
  const tiered = { 'remote.storage.enable': 'true', 'local.retention.ms': '30000', 'remote.copy.lag.ms': '20000' }
  await using one = await Fixture.start([3, 2], tiered, disklessSettings(600_000))
  await one.transact('Y', () => one.produce('f'))
  await one.produce('g')
  await one.leadWithout(7)
  await one.cluster.time.run(40_000)
  await one.cluster.startBroker(2)
  await one.cluster.time.untilTrue(() => (one.replica(3)?.log.logStartOffset ?? 0) > 5)
  assert.equal(await one.read(), 'abcdeYfg')
})
