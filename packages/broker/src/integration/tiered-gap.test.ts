/** Tests lookups by timestamp in a partition that has lost remote segments. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '@ottla/base'
import { errorName } from '@ottla/protocol'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { MANIFEST_NAME, ManifestObjects } from '@ottla/storage/remote'
import { BrokerFixture, batchOf, produceError } from '../testing/broker-fixture.ts'
import { TIERED_BROKER } from '../testing/tiered-broker.ts'

const TIERED = { 'remote.storage.enable': 'true', 'segment.ms': '2000', 'local.retention.ms': '1000' }

for (const lost of [1, 2]) {
  test(`a lookup by timestamp does not skip the gap of lost segment ${lost}, and finds later records`, async () => {
    const settings = TIERED_BROKER
    const first = await BrokerFixture.start({ settings })
    const { disk, time, content, network, objects } = first
    await first.createTopic(await first.connect(), 't', { configs: TIERED })
    const producer = await first.connect({ allowsDelay: true })
    const timestamps: number[] = []
    for (let offset = 0; offset < 8; offset++) {
      await time.run(offset % 2 === 0 ? 10_000 : 1)
      const timestamp = time.wallMs()
      timestamps.push(timestamp)
      await time.until(produceError(producer, batchOf({ records: [{ timestampMs: timestamp }] })))
    }
    await first[Symbol.asyncDispose]()
    const keys = (await objects.list('')).map(({ key }) => key)
    const key = keys.find((one) => one.endsWith(MANIFEST_NAME))!
    const manifests = new ManifestObjects({
      store: objects,
      random: seededRandom(1),
      timers: time,
      segmentsPerPage: () => Infinity,
      keyOf: (name) => key.replace(MANIFEST_NAME, name),
    })
    const { manifest, version } = (await manifests.read([]))!
    await manifests.write({ ...manifest, segments: manifest.segments.toSpliced(lost, 1) }, { ifMatch: version })
    await objects.delete([key.replace(MANIFEST_NAME, manifest.segments[lost]!.name)])
    await using fixture = await BrokerFixture.start({ disk, time, content, network, objects, settings })
    await time.run(10_000)
    const client = await fixture.connect({ allowsDelay: true })
    const lookUp = async (offset: number) => {
      const topics = [{ name: 't', partitions: [{ partitionIndex: 0, timestamp: timestamps[offset]! }] }]
      const found = (await time.until(client.request(ListOffsets, 7, { replicaId: -1, topics }))).topics[0]!
        .partitions[0]!
      return found.errorCode === 0 ? found.offset : errorName(found.errorCode)
    }
    assert.deepEqual([await lookUp(2 * lost), await lookUp(7)], ['REPLICA_NOT_AVAILABLE', 7])
  })
}
