/** Tests a directory object store whose dedicated file system fills up. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listOffsets, openClient } from '@ottla/client'
import { createTopics } from '@ottla/client/admin'
import { Producer } from '@ottla/client/producer'
import { BrokerProcess } from '../support/broker-process.ts'
import { SmallDisk } from '../support/small-disk.ts'
import { TempDirectory } from '../support/temp-directory.ts'
import { waitUntil } from '../support/wait-until.ts'

const MEBIBYTE = 1_048_576
const SETTINGS = {
  'remote.log.storage.system.enable': 'true',
  'remote.log.manager.task.interval.ms': '100',
  'log.retention.check.interval.ms': '100',
  'log.initial.task.delay.ms': '100',
}
const CONFIGS = { 'remote.storage.enable': 'true', 'segment.bytes': `${MEBIBYTE}`, 'local.retention.bytes': '1' }
const RECORDS = 17

const disk = await SmallDisk.mount(4 * MEBIBYTE)

test(
  'a full object store is reported, and uploads resume when space is freed',
  'skip' in disk ? disk : {},
  async (t) => {
    assert(!('skip' in disk))
    t.after(() => disk[Symbol.asyncDispose]())
    using directory = new TempDirectory('full-store')
    const settings = { ...SETTINGS, 'object.store': `file://${disk.path}` }
    const args = Object.entries(settings).flatMap(([name, value]) => ['--set', `${name}=${value}`])
    await using broker = await BrokerProcess.start({
      dataDir: directory.path,
      args: [...args, '--http', '127.0.0.1:0'],
    })
    await using client = await openClient({ bootstrap: broker.bootstrap })
    await createTopics(client, [{ name: 'old', partitions: 1, configs: CONFIGS }])
    await using producer = new Producer(client)
    // Two of these records fill a segment.
    for (let index = 0; index < RECORDS; index++) await producer.send('old', { value: Buffer.alloc(400_000, index) })
    await waitUntil('the object store to fill up', async () => {
      const metrics = await (await fetch(`${broker.httpUrl}/metrics`)).text()
      const missing = /^ottla_remote_full_partitions.*$/m.exec(metrics)?.[0] ?? 'no metric'
      return missing.endsWith(' 1') ? { found: true } : { missing }
    })
    const logged = broker.logLines.filter((line) => line.includes('The object store is full'))
    assert.equal(logged.length, 1)
    assert.match(logged[0]!, /no space left on device/)
    await disk.enlarge(20 * MEBIBYTE)
    await waitUntil('all segments to be uploaded', async () => {
      const [result] = await listOffsets(client, [{ topic: 'old', partition: 0, at: 'last-copied' }])
      return result!.offset === RECORDS - 2 ? { found: true } : { missing: `copied to ${result!.offset}` }
    })
  },
)
