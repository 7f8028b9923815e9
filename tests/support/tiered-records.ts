/** Tiered storage in a broker process, with real files and any object store. */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { readValues } from '@ottla/client/testing/whole-topic.ts'
import { BrokerProcess } from './broker-process.ts'
import { ottlaAt } from './ottla-command.ts'
import { TempDirectory } from './temp-directory.ts'

const SEGMENTS = 8
const RECORD_BYTES = 400_000
const CONFIGS = { 'remote.storage.enable': 'true', 'segment.bytes': '1048576', 'local.retention.bytes': '1' }

/** Resolves when the broker has deleted all uploaded segments from its disk. */
async function untilTiered(broker: BrokerProcess, startOffset: number): Promise<void> {
  for (let count = 1; ; count++) {
    const line = (await broker.logLinesFrom(0, count))[count - 1]!
    if (!line.includes('Deleted the local copies of uploaded segments')) continue
    const { firstOffset, segments } = JSON.parse(line) as { firstOffset: number; segments: number }
    if (firstOffset + 2 * segments >= startOffset) return
  }
}

/**
 * Checks that records are offloaded to the object store, and are read from it after kill -9. `objectStore` is the value
 * of `object.store`.
 */
export async function readBackAfterKill(objectStore: string): Promise<void> {
  using directory = new TempDirectory('tiered')
  const settings = {
    'remote.log.storage.system.enable': 'true',
    'object.store': objectStore,
    'remote.log.manager.task.interval.ms': '100',
    'log.retention.check.interval.ms': '100',
    'log.initial.task.delay.ms': '100',
    'log.segment.delete.delay.ms': '0',
  }
  const dataDir = directory.of('data')
  const args = Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`])
  const values = Array.from({ length: 2 * SEGMENTS + 1 }, (_, at) => `${at}`.padEnd(RECORD_BYTES, `${at % 10}`))
  {
    await using broker = await BrokerProcess.start({ dataDir, args })
    await using client = await openClient({ bootstrap: broker.bootstrap })
    await createTopics(client, [{ name: 'old', partitions: 1, configs: CONFIGS }])
    await using producer = new Producer(client)
    for (const value of values) await producer.send('old', { value })
    await untilTiered(broker, 2 * SEGMENTS)
    const printed = await ottlaAt(broker.bootstrap)(['topic', 'describe', 'old'])
    assert.match(
      printed,
      /ON DISK FROM +COPIED TO +ON DISK +IN STORE +TO COPY\n +0 +1 +1 +1 +0 +17 +16 +15 +390.7 KiB +6.1 MiB +0 B\n/,
    )
    await broker.kill()
  }
  assert.deepEqual(
    readdirSync(`${dataDir}/old-0`).filter((name) => name.endsWith('.log')),
    ['00000000000000000016.log'],
  )
  await using broker = await BrokerProcess.start({ dataDir, args })
  await using client = await openClient({ bootstrap: broker.bootstrap })
  const read = await readValues(client, 'old')
  assert.deepEqual(
    read.map((value) => value.slice(0, 3)),
    values.map((value) => value.slice(0, 3)),
  )
  assert.ok(read.every((value) => value.length === RECORD_BYTES))
  await broker.stop()
}
