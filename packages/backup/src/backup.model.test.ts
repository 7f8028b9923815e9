/**
 * A pipeline of two stages, `input` → `middle` → `output`, which deletes the records of `middle` when it has processed
 * them. It also runs between the requests of a backup, and the disk is full or loses its power at random.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { DiskError, makeDurably } from '@ottla/base/disk'
import { IS_NIGHTLY } from '@ottla/base/testing/seeds.ts'
import { eachWalk, type Walk } from '@ottla/base/testing/walk.ts'
import { alterGroupOffsets, deleteRecords } from '@ottla/client/admin'
import type { BackupDisk } from './destination.ts'
import { BackupDirectory } from './directory.ts'
import type { Backup } from './manifest.ts'
import { BackupFixture, hookedClient, storedRows } from './testing/backup-fixture.ts'
import { SimulatedDisk } from './testing/simulated-backups.ts'
import { Verifier } from './verification.ts'

const PARTITIONS = [0, 1]
const KEEP = 3
/** A little more than the changes and fsyncs of a run. */
const OPERATIONS_MAX = 100

class FailingDisk extends SimulatedDisk {
  fails = (): boolean => false

  override open(...values: Parameters<SimulatedDisk['open']>) {
    if (values[1]?.create === true) this.#maybeFail()
    return super.open(...values)
  }

  override rename(from: string, to: string): void {
    this.#maybeFail()
    super.rename(from, to)
  }

  #maybeFail(): void {
    if (this.fails()) throw new DiskError('The disk is full', 'ENOSPC')
  }
}

async function followPipeline(walk: Walk): Promise<void> {
  const disk = new FailingDisk(seededRandom(walk.seed))
  await using fixture = await BackupFixture.start({ disk })
  const { client, directory, signal } = fixture
  makeDurably(disk, directory.path)
  const logs = Object.fromEntries(
    ['input', 'middle', 'output'].map((name) => [name, PARTITIONS.map((): string[] => [])]),
  )
  const positions = { input: [0, 0], middle: [0, 0] }
  for (const name of Object.keys(logs)) await fixture.createTopic({ name, partitions: PARTITIONS.length })
  const append = async (topic: string, partition: number, value: string) => {
    await fixture.send(topic, [value], partition)
    logs[topic]![partition]!.push(value)
  }
  const process = async (topic: 'input' | 'middle', partition: number) => {
    const values = logs[topic]![partition]!.slice(positions[topic][partition])
    for (const value of values) await append(topic === 'input' ? 'middle' : 'output', partition, value)
    positions[topic][partition]! += values.length
    const offset = positions[topic][partition]!
    await alterGroupOffsets(client, topic, { offsets: [{ topic, partition, offset }] })
    if (topic === 'middle') await deleteRecords(client, [{ topic, partition, beforeOffset: offset }])
  }
  let count = 0
  const work = async () => {
    const partition = walk.random.below(PARTITIONS.length)
    const stage = walk.random.below(3)
    if (stage === 0) await append('input', partition, `job ${count++}`)
    else await process(stage === 1 ? 'input' : 'middle', partition)
  }
  let working = Promise.resolve()
  let stepsLeft = 0
  let purgesLeft = 0
  await using hooked = await hookedClient(fixture.broker.bootstrap, async (api) => {
    if (/^(ListOffsets|OffsetFetch)$/.test(api) && stepsLeft-- > 0) working = working.then(work)
    // The worst moment for a deletion is between the cut and the copy.
    if (api === 'Fetch' && purgesLeft-- > 0)
      for (const partition of PARTITIONS) working = working.then(() => process('middle', partition))
    await working
  })

  const checkComplete = (backup: Backup, acknowledged: readonly string[][]) => {
    for (const partition of PARTITIONS) {
      const rowsIn = (topic: string) => storedRows(directory, backup, `${topic}-${partition}`)
      const unread = (topic: string) => {
        const offsets = backup.groups.find(({ groupId }) => groupId === topic)?.offsets
        const offset = offsets?.find((row) => row.partition === partition)?.offset ?? 0
        return rowsIn(topic).filter((row) => row.offset >= offset)
      }
      for (const topic of Object.keys(logs))
        for (const { offset, value } of rowsIn(topic)) assert.equal(value, logs[topic]![partition]![offset])
      const inputs = rowsIn('input').map(({ value }) => value)
      assert.deepEqual(inputs.slice(0, acknowledged[partition]!.length), acknowledged[partition])
      const results = new Set([...unread('input'), ...unread('middle'), ...rowsIn('output')].map(({ value }) => value))
      assert.deepEqual(
        inputs.filter((value) => !results.has(value)),
        [],
        'A restore would skip these',
      )
    }
  }
  const published = new Map<string, string>()
  const checkListed = async (onDisk: BackupDisk, acknowledged: readonly string[][]) => {
    const listing = new BackupDirectory(onDisk, directory.path)
    for (const id of listing.ids()) {
      const backup = listing.read(id)
      if (backup instanceof Error) throw backup
      assert.deepEqual(await new Verifier(listing, { signal }).problemsOf(backup), [])
      if (!published.has(id)) checkComplete(backup, acknowledged)
      assert.equal(JSON.stringify(backup), published.get(id) ?? JSON.stringify(backup))
      published.set(id, JSON.stringify(backup))
    }
    return listing.ids()
  }
  const backUp = async (fault: 'none' | 'full disk' | 'power failure') => {
    const acknowledged = structuredClone(logs['input']!)
    const before = directory.ids()
    stepsLeft = 10
    purgesLeft = walk.random.below(3)
    let hasCrashed = false
    disk.fails = () => fault === 'full disk' && walk.oneIn(8, 'the disk fails')
    if (fault === 'power failure')
      disk.crashAtOperation(disk.operations + 1 + walk.random.below(OPERATIONS_MAX), () => {
        hasCrashed = true
      })
    const created = await fixture
      .create({ keep: KEEP }, hooked)
      .catch((error) => (hasCrashed || error.code === 'ENOSPC' ? null : Promise.reject(error)))
    await working
    disk.crashAtOperation(Number.POSITIVE_INFINITY)
    if (fault === 'power failure') disk.crash()
    const ids = await checkListed(disk, acknowledged)
    for (const id of before.slice(1 - KEEP)) assert.ok(ids.includes(id), `${id} must be kept`)
    assert.ok(ids.length >= Math.min(KEEP, before.length))
    if (created === null) return
    assert.deepEqual(ids, [...before, created.backup.id].slice(-KEEP))
    assert.deepEqual(await checkListed(disk.afterWorstCrash(), acknowledged), ids)
  }
  await walk.take(15, {
    'the pipeline works': [2, work],
    'a job reaches the second stage': async () => {
      const partition = walk.pick(PARTITIONS)
      await append('input', partition, `job ${count++}`)
      await process('input', partition)
    },
    'a backup': () => backUp('none'),
    'a backup on a full disk': () => backUp('full disk'),
    'a backup with a power failure': [2, () => backUp('power failure')],
  })
  await backUp('none')
}

test('a listed backup is complete, durable and unchanged, and skips no work', async () => {
  await eachWalk({ file: import.meta.url, count: IS_NIGHTLY ? 20 : 3 }, followPipeline)
})
