/** Tests the obstacles that only a source of Kafka 2 or 3 has: old message formats, old clients, and quotas of 0. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConfigEntry, MirrorDescription } from '@ottla/client/admin'
import { fakeCluster, metadataResponse } from '@ottla/client/testing/fake-broker.ts'
import { emptyImage } from '@ottla/metadata'
import { Fetch } from '@ottla/protocol/apis/01-fetch.ts'
import { ListOffsets } from '@ottla/protocol/apis/02-list-offsets.ts'
import { FindCoordinator } from '@ottla/protocol/apis/10-find-coordinator.ts'
import { DescribeGroups } from '@ottla/protocol/apis/15-describe-groups.ts'
import { DescribeClientQuotas } from '@ottla/protocol/apis/48-describe-client-quotas.ts'
import { batchOf } from '../testing/broker-fixture.ts'
import { compareQuotas } from './acl-sync.ts'
import { compareLogs } from './compare-records.ts'
import { Differences } from './compared-clusters.ts'
import { Fingerprints } from './fingerprints.ts'
import { reportOldClients } from './old-clients.ts'
import { findOldFormats } from './old-formats.ts'

const bounds = { timeoutMs: 5000, signal: new AbortController().signal }
/** A message of format 1 without a key or a value: offset, size, checksum, magic, and zeros. */
const OLD_MESSAGE = Buffer.from(`${'00'.repeat(8)}00000016${'00'.repeat(4)}01${'00'.repeat(17)}`, 'hex')

const FORMATS: [rule: string, log: { end: number; oldBelow: number; setting?: string }, reason: RegExp | null][] = [
  ['a log in the current format is no obstacle', { end: 500, oldBelow: 0, setting: '2.8-IV1' }, null],
  ['a few old records at the start of a log are found', { end: 503, oldBelow: 3 }, /in t-0 below offset 3$/],
  [
    'a log that still grows in an old format is found',
    { end: 100, oldBelow: 100, setting: '0.10.2-IV0' },
    /below offset 100\. The topic has message\.format/,
  ],
  [
    'an empty topic that would be written in an old format is found',
    { end: 0, oldBelow: 0, setting: '0.9.0' },
    /version=0\.9\.0$/,
  ],
  ['an old format setting that the source ignores is no obstacle', { end: 5, oldBelow: 0, setting: '0.10.2' }, null],
]
for (const [rule, { end, oldBelow, setting }, reason] of FORMATS) {
  test(rule, async () => {
    const { broker, open, time } = await fakeCluster()
    broker.on(ListOffsets, ({ topics }) => {
      const offset = topics[0]!.partitions[0]!.timestamp === -1 ? end : 0
      return { topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0, offset }] }] }
    })
    broker.on(Fetch, ({ topics }) => {
      const records = topics[0]!.partitions[0]!.fetchOffset < oldBelow ? OLD_MESSAGE : batchOf()
      return {
        responses: [{ topic: 't', partitions: [{ partitionIndex: 0, errorCode: 0, highWatermark: end, records }] }],
      }
    })
    const entries = (setting ? [{ name: 'message.format.version', value: setting }] : []) as ConfigEntry[]
    const finding = await time.until(
      findOldFormats({ source: await open(), bounds }, { name: 't', partitions: 1, entries }),
    )
    if (reason === null) return assert.equal(finding, null)
    assert.equal(finding!.status, 'different')
    assert.match(finding!.reason, reason)
  })
}

test('a mirror that has failed on an old format has one difference, also in the comparison for a promotion', async () => {
  const { broker, open, time } = await fakeCluster()
  broker.on(ListOffsets, ({ topics }) => {
    const offset = topics[0]!.partitions[0]!.timestamp === -1 ? 5 : 0
    return { topics: [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: 0, offset }] }] }
  })
  const partitions = [{ partitionIndex: 0, errorCode: 0, highWatermark: 5, records: OLD_MESSAGE }]
  broker.on(Fetch, () => ({ responses: [{ topic: 't', partitions }] }))
  const client = await open()
  const differences = new Differences()
  const mirrors = new Map([[0, { state: 'failed', error: 'It has message format 1' } as MirrorDescription]])
  const topic = { name: 't', partitions: 1, isMirror: true, isCompacted: false, wasCopied: false, mirrors }
  const clusters = { source: client, own: client, bounds, differences, fingerprints: new Fingerprints() }
  await time.until(compareLogs(clusters, topic))
  assert.deepEqual(
    differences.list().map(({ name, status }) => [name, status]),
    [['records:t', 'different']],
  )
})

test('a quota that this cluster would reject is a difference, and is not pending', async () => {
  const { broker, open, time } = await fakeCluster()
  const quotaOf = (entityName: string, value: number) => ({
    entity: [{ entityType: 'user', entityName }],
    values: [{ key: 'producer_byte_rate', value }],
  })
  const responses = [[quotaOf('blocked', 0), quotaOf('shop', 5)], []]
  broker.on(DescribeClientQuotas, () => ({ errorCode: 0, errorMessage: null, entries: responses.shift()! }))
  const client = await open()
  const differences = new Differences()
  await time.until(compareQuotas({ source: client, own: client, bounds, differences }, emptyImage))
  const reasons = new Map(differences.list().map(({ status, reason }) => [status, reason]))
  assert.match(reasons.get('different')!, /"blocked"\} has producer_byte_rate=0 \(.*greater than 0\)$/)
  assert.match(reasons.get('pending')!, /"shop"\} is 5 in the source and not set in this cluster$/)
})

test('consumers with the client id of a library that is too old are named, if the source serves them', async () => {
  for (const fetchFrom of [0, 4]) {
    const { broker, open, time } = await fakeCluster()
    broker.on(Fetch, () => null, [fetchFrom, 12])
    const { nodeId, host, port } = metadataResponse({ names: [], partitions: 0 }).brokers[0]!
    broker.on(FindCoordinator, () => ({ errorCode: 0, nodeId, host, port }), [0, 3])
    const members = ['kafka-python-1.3.5', 'kafka-python-1.4.7', 'sarama'].map((clientId) => {
      return {
        memberId: clientId,
        clientId,
        clientHost: '/10.0.0.1',
        memberMetadata: Buffer.alloc(0),
        memberAssignment: Buffer.alloc(0),
      }
    })
    const group = {
      errorCode: 0,
      groupId: 'g',
      groupState: 'Stable',
      protocolType: 'consumer',
      protocolData: '',
      members,
    }
    broker.on(DescribeGroups, () => ({ groups: [group] }), [0, 5])
    const client = await open()
    const differences = new Differences()
    await time.until(reportOldClients({ source: client, own: client, bounds, differences }, ['g']))
    const found = differences.list()
    assert.equal(found.length, fetchFrom === 0 ? 2 : 0)
    if (fetchFrom === 0)
      assert.match(
        found.find(({ status }) => status === 'different')!.reason,
        /: kafka-python-1\.3\.5 at \/?10\.0\.0\.1 in group g$/,
      )
  }
})
