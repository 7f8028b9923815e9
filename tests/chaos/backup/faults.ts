/** Kills the commands and a broker, fills the destination, and damages files. */
import assert from 'node:assert/strict'
import { globSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import { rowsOf } from '@ottla/backup/testing/backup-fixture.ts'
import { systemTimers } from '@ottla/base/time'
import { deleteTopics, groupPositions, listConfigResources } from '@ottla/client/admin'
import type { Kafka } from '@ottla/client/kafka'
import { assertAtLeast } from '../../support/least-work.ts'
import { SkipError } from '../../support/run-parts.ts'
import { SmallDisk } from '../../support/small-disk.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { Site } from './site.ts'

const MOMENTS = 20
const TOPICS = ['orders', 'payments']
const MIB = 1024 * 1024

async function fill(kafka: Kafka, records: number): Promise<void> {
  for (const topic of TOPICS)
    await Promise.all(
      Array.from({ length: records }, (_, index) => kafka.send(topic, { key: `${index}`, value: 'x'.repeat(1000) })),
    )
}

async function startFilled(stack: AsyncDisposableStack) {
  const site = stack.use(await Site.start())
  const kafka = stack.use(site.kafka())
  await site.allowBackups()
  for (const topic of TOPICS) await site.ottla('admin', `topic create ${topic} --partitions 3 --replication-factor 3`)
  await fill(kafka, 2000)
  await site.ottla('admin', 'group reset-offsets billing --topic orders --to 100 --execute')
  const client = await kafka.client()
  const stateOf = async () => ({
    rows: await Array.fromAsync(TOPICS, (topic) => rowsOf(client, topic)),
    offsets: (await groupPositions(client, 'billing', {}))
      .map(({ partition, offset }) => `${partition} ${offset}`)
      .sort(),
    links: await listConfigResources(client, 'link'),
  })
  const path = site.directory.of('backups')
  return { site, kafka, path, stateOf, deleteAll: () => deleteTopics(client, TOPICS) }
}

async function durationOf(act: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await act()
  return performance.now() - startMs
}

export async function killedCreate(): Promise<string> {
  await using stack = new AsyncDisposableStack()
  const { site, kafka, path, stateOf, deleteAll } = await startFilled(stack)
  const create = `backup create ${path} --keep 2 --rate-limit 1MB`
  await site.ottla('backup', create)
  await fill(kafka, 200)
  const durationMs = await durationOf(() => site.ottla('backup', create))
  let kills = 0
  for (let round = 0; kills < MOMENTS; round++) {
    await fill(kafka, 200)
    await using command = site.launch('backup', create)
    // The first third is the start of the process.
    await systemTimers.sleep(durationMs * (1 / 3 + ((2 / 3) * (round % MOMENTS)) / MOMENTS))
    if ((await command.kill()).signal !== null) kills++
    await site.ottla('backup', `backup verify ${path}`)
    await site.ottla('backup', create)
  }
  const before = await stateOf()
  await deleteAll()
  await site.ottla('admin', `backup restore ${path} --execute`)
  assert.deepEqual(await stateOf(), before)
  return `${kills} kills within ${Math.round(durationMs)} ms`
}

export async function killedRestore(): Promise<string> {
  await using stack = new AsyncDisposableStack()
  const { site, path, stateOf, deleteAll } = await startFilled(stack)
  await site.ottla('backup', `backup create ${path}`)
  const before = await stateOf()
  const restore = `backup restore ${path} --execute`
  await deleteAll()
  const durationMs = await durationOf(() => site.ottla('admin', restore))
  let [kills, withLink] = [0, 0]
  for (let round = 0; kills < MOMENTS; round++) {
    await deleteAll()
    await using command = site.launch('admin', restore)
    await systemTimers.sleep(durationMs * (0.2 + (0.8 * (round % MOMENTS)) / MOMENTS))
    const { signal } = await command.kill()
    if (signal !== null) kills++
    if (/ottla-restore/.test(await site.ottla('admin', 'link list'))) withLink++
    if (!command.output.includes('Restored')) await site.ottla('admin', restore)
    assert.deepEqual(await stateOf(), before)
    console.error(`The restore has completed after ${kills} kills, of which ${withLink} left a link`)
  }
  await site.ottla('backup', `backup verify ${path}`)
  assertAtLeast(3, { 'kills that left a link': withLink })
  return `${kills} kills within ${Math.round(durationMs)} ms, of which ${withLink} left a link`
}

export async function otherFaults(): Promise<string> {
  await using stack = new AsyncDisposableStack()
  const disk = await SmallDisk.mount(6 * MIB)
  if ('skip' in disk) throw new SkipError(disk.skip)
  stack.use(disk)
  const { site, kafka, stateOf, deleteAll } = await startFilled(stack)
  const [create, verify, restore] = ['create', 'verify', 'restore'].map((name) => `backup ${name} ${disk.path}`)
  await site.ottla('backup', create!)
  await fill(kafka, 2000)
  await assert.rejects(site.ottla('backup', `${create} --keep 1`), /no space left/)
  assert.match(await site.ottla('backup', verify!), /^\S+ is intact\n$/)
  await disk.enlarge(64 * MIB)

  const before = await stateOf()
  const creating = site.ottla('backup', `${create} --keep 1 --rate-limit 1MB`)
  await waitUntil('the first segment', () => globSync(`${disk.path}/.incomplete/*/*.log`).length > 0)
  await site.cluster.broker(await site.cluster.controllerId()).kill()
  await creating
  await site.cluster.restart(site.cluster.ids.find((id) => !site.cluster.broker(id).isRunning)!)
  await deleteAll()

  const file = globSync(`${disk.path}/*/orders-1/*.log`)[0]!
  const bytes = readFileSync(file)
  const isNamed = async () => {
    for (const line of [verify!, `${restore} --execute`])
      await assert.rejects(site.ottla('admin', line), (error: Error) => error.message.includes(`${file} is `))
  }
  writeFileSync(file, bytes.with(bytes.length >> 1, bytes[bytes.length >> 1]! ^ 1))
  await isNamed()
  writeFileSync(file, bytes)
  renameSync(file, `${file}.away`)
  await isNamed()
  renameSync(`${file}.away`, file)

  const restoring = site.ottla('admin', `${restore} --execute`)
  await waitUntil('the mirrors', async () => (await site.cluster.image()).topicsByName.has('orders'))
  await site.cluster.broker(await site.cluster.controllerId()).kill()
  await restoring
  assert.deepEqual(await stateOf(), before)
  return 'The controller was killed during each command, which then completed without a second run'
}
