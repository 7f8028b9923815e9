import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BrokerRegistration, DisplacedData, MetadataImage, PartitionImage } from '@ottla/metadata'
import { clusterImage, TOPIC_ID } from '../../testing/plan-image.ts'
import { awaitedData, DISPLACED_LOGS_MAX, displacedBy, returnCheck, returnedLogs } from './displaced-logs.ts'

const SOLE = { replicas: [1], isr: [1] }
const STRANDED = { replicas: [1], isr: [], leader: -1, leaderEpoch: 5 }
const logOf = (index: number, leaderEpoch = 5) => ({ topicId: TOPIC_ID, index, leaderEpoch })
const RECORD: DisplacedData = { directories: ['a'], generationMin: 6, generationMax: 50, logs: [logOf(0)] }

/**
 * Broker 1 has last reported generation 6, and the store is at revision 50. Partitions are in leader epoch 4 by
 * default.
 */
function imageOf(
  partitions: Partial<PartitionImage>[],
  displaced?: DisplacedData,
  registration: Partial<BrokerRegistration> = {},
): MetadataImage {
  const data = { generation: 6, directories: new Map(), revision: 15, ...(displaced && { displaced }) }
  return {
    ...clusterImage(partitions, { registrations: { 1: registration } }),
    revision: 50,
    brokerData: new Map([[1, data]]),
  }
}

// biome-ignore format: a table
const DISPLACED: [name: string, image: MetadataImage, outdated: string[], logs: DisplacedData['logs'] | null][] = [
  ['a current disk displaces nothing', imageOf([SOLE]), [], null],
  ['a sole replica that leads is recorded with the next leader epoch', imageOf([SOLE]), ['a'], [logOf(0)]],
  ['one that is only a candidate is recorded with the current epoch', imageOf([{ ...STRANDED, elr: [1] }]), ['a'], [logOf(0)]],
  ['replicated and foreign partitions are not recorded', imageOf([{}, { replicas: [2], isr: [2], leader: 2 }, SOLE]), ['a'], [logOf(2)]],
  ['a sole replica that was lost earlier is not recorded', imageOf([STRANDED]), ['a'], null],
  ['nothing is recorded after an unfinished startup that has lost data', imageOf([SOLE], undefined, { lostData: true }), ['a'], null],
  ['nothing is recorded for an unregistered broker without replicas', { ...imageOf([]), brokers: new Map() }, ['a'], null],
  ['a second stale copy keeps the record of the first', imageOf([STRANDED, SOLE], RECORD), ['a'], null],
  ['a record is replaced once its partitions have had a leader', imageOf([{ ...SOLE, leaderEpoch: 6 }], RECORD), ['a'], [logOf(0, 7)]],
]

for (const [name, image, outdated, logs] of DISPLACED)
  test(name, () =>
    assert.deepEqual(displacedBy(image, { id: 1, outdated }), logs === null ? undefined : { ...RECORD, logs }),
  )

test('the record is bounded', () => {
  const image = imageOf(Array.from({ length: DISPLACED_LOGS_MAX + 1 }, () => SOLE))
  assert.equal(displacedBy(image, { id: 1, outdated: ['a'] })!.logs.length, DISPLACED_LOGS_MAX)
})

test('a partition is no longer awaited once it has had a leader, or is deleted', () => {
  const image = imageOf([STRANDED, { ...STRANDED, leaderEpoch: 6 }], {
    ...RECORD,
    logs: [0, 1, 2].map((index) => logOf(index)),
  })
  assert.deepEqual([awaitedData(image, 1), awaitedData(image, 2)], [RECORD, undefined])
})

// biome-ignore format: a table
const RETURNED: [name: string, generation: number, holders: string[], hasReturned: boolean][] = [
  ['the displaced disk returns', 6, ['a'], true],
  ['so does one with a generation that it had not published yet', 50, ['a'], true],
  ['an older copy does not', 5, ['a'], false],
  ['nor does the stale copy with its new generation', 51, ['a'], false],
  ['nor a disk without the log', 6, [], false],
  ['nor a log in a directory that was not displaced', 6, ['b'], false],
  ['nor a log that the stale start has created again in another directory', 6, ['a', 'b'], false],
]

for (const [name, generation, holders, hasReturned] of RETURNED) {
  test(name, () => {
    const logs = returnedLogs(imageOf([STRANDED], RECORD), {
      id: 1,
      directories: ['a', 'b'],
      generations: new Map(Object.entries({ a: generation, b: 6 })),
      hasLog: (directory, { topicName, index }) => topicName === 't' && index === 0 && holders.includes(directory),
    })
    assert.deepEqual(logs, hasReturned ? RECORD.logs : [])
  })
}

test('no log returns without a record, or from a broker that cannot list its logs', () => {
  const broker = { id: 1, directories: ['a'], generations: new Map([['a', 6]]) }
  assert.deepEqual(returnedLogs(imageOf([STRANDED]), { ...broker, hasLog: () => true }), [])
  assert.deepEqual(returnedLogs(imageOf([STRANDED], RECORD), broker), [])
})

test('the controller takes a log for returned only if it is both awaited and intact', () => {
  const record = { ...RECORD, logs: [logOf(0), logOf(1)] }
  const returned = (registration: Partial<BrokerRegistration>) => {
    const hasReturned = returnCheck(imageOf([STRANDED, STRANDED, STRANDED], record, registration))
    return [0, 1, 2].filter((index) => hasReturned(1, TOPIC_ID, index))
  }
  const intactLogs = new Map([[TOPIC_ID, new Set([0, 2])]])
  assert.deepEqual([returned({ intactLogs }), returned({ intactLogs: new Map() }), returned({})], [[0], [], []])
})
