import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type BrokerRegistration,
  brokerDataKey,
  brokerKey,
  CLUSTER_KEY,
  emptyImage,
  encodeProducerIds,
  FEATURES_KEY,
  featureRanges,
  METADATA_FEATURE,
  type MetadataImage,
  type PartitionImage,
  PRODUCER_IDS_KEY,
  SUPPORTED_FEATURES,
  sessionKey,
  supportsKey,
} from '@ottla/metadata'
import { plaintext } from '../../testing/controller-fixture.ts'
import { clusterImage, TOPIC_ID, written } from '../../testing/plan-image.ts'
import type { RegisterBroker } from '../commands/controller-client.ts'
import {
  INTACT_LOGS_MAX,
  missingDirectories,
  planProducerIds,
  planRegisterBroker,
  planRetirement,
} from './broker-plans.ts'

type BrokerDataImage = NonNullable<ReturnType<MetadataImage['brokerData']['get']>>

interface Before {
  readonly registration?: Partial<BrokerRegistration>
  readonly data?: BrokerDataImage | null
  readonly partitions?: readonly Partial<PartitionImage>[]
  readonly level?: number
  readonly machine?: string | null
}

const dataOf = (...ids: string[]): BrokerDataImage => ({
  generation: 6,
  directories: new Map(ids.map((id) => [id, `/${id}`])),
  revision: 15,
})

/** By default, broker 1 has run in epoch 11 on the machine `boot`, with the directories `a` and `b` at generation 6. */
function imageOf({
  registration,
  data = dataOf('a', 'b'),
  partitions = [{}, {}],
  level = 6,
  machine = 'boot',
}: Before): MetadataImage {
  const registrations = { 1: { directories: ['a', 'b'], ...registration } }
  return {
    ...clusterImage(partitions, { registrations, levels: { [METADATA_FEATURE]: level } }),
    clusterId: 'cluster',
    brokerData: new Map(data === null ? [] : [[1, data]]),
    supports: new Map(machine === null ? [] : [[1, { incarnation: 'earlier', ranges: new Map(), machine }]]),
  }
}

const generations = (a: number, b: number) => ({ generations: new Map(Object.entries({ a, b, c: 6 })) })
/** Broker 1 restarts after a clean shutdown. Partition 0 is in the directory `a`, 1 in `b`, and 2 in `c`. */
const RESTART: RegisterBroker = {
  ...plaintext(1),
  ...generations(6, 6),
  directories: ['a', 'b'],
  stoppedEpoch: 11,
  machine: 'boot',
  hasLog: (directory, { topicName, index }) => topicName === 't' && directory === 'abc'[index],
}
const plan = (image: MetadataImage, command: RegisterBroker) =>
  planRegisterBroker(image, command, { newClusterId: () => 'new' })

const CRASH = { stoppedEpoch: null }
const ONLY_A = { directories: ['a'] }
const UNCLEAN = { stoppedUncleanly: true }
const REBOOTED = { ...UNCLEAN, lostPageCache: true }
const lostExcept = (...indexes: number[]) => ({
  lostData: true,
  ...(indexes.length > 0 && { intactLogs: new Map([[TOPIC_ID, new Set(indexes)]]) }),
})

const staleExcept = (...indexes: number[]) => ({ ...lostExcept(...indexes), staleData: true })
const SOLE = { replicas: [1], isr: [1] }

const REGISTRATIONS: readonly [rule: string, Before, Partial<RegisterBroker>, losses: Partial<BrokerRegistration>][] = [
  ['a clean restart loses nothing, even on another machine', {}, { machine: 'other' }, {}],
  ['a crash is recorded', {}, CRASH, UNCLEAN],
  ['the clean shutdown of an earlier epoch counts as a crash', {}, { stoppedEpoch: 10 }, UNCLEAN],
  ['a crash stays recorded until the broker is unfenced', { registration: UNCLEAN }, { machine: 'other' }, UNCLEAN],
  ['a crash with a reboot loses the page cache', {}, { ...CRASH, machine: 'other' }, REBOOTED],
  ['a crash on a machine that was unknown loses the page cache', { machine: null }, CRASH, REBOOTED],
  [
    'a crash on a machine that is still unknown loses the page cache',
    { machine: null },
    { ...CRASH, machine: undefined as never },
    REBOOTED,
  ],
  ['a lost page cache stays recorded until the broker is unfenced', { registration: REBOOTED }, {}, REBOOTED],
  ['a new broker has no page cache to lose', {}, { id: 9, ...CRASH }, UNCLEAN],
  ['a missing directory loses its logs', {}, ONLY_A, lostExcept(0)],
  ['a missing directory loses its logs, even if it was never reported', { data: null }, ONLY_A, lostExcept(0)],
  ['an outdated directory loses its logs', {}, generations(5, 6), staleExcept(1)],
  ['a directory without a generation is outdated', {}, { generations: new Map([['a', 6]]) }, staleExcept(0)],
  ['a standalone broker loses nothing without a generation', {}, { isAlone: true, ...generations(0, 0) }, {}],
  [
    'a standalone broker loses the logs of an older generation',
    {},
    { isAlone: true, ...generations(0, 5) },
    staleExcept(0),
  ],
  ['a newer generation loses nothing', {}, generations(7, 6), {}],
  ['an added directory loses nothing', {}, { directories: ['a', 'b', 'new'] }, {}],
  [
    'a log in a directory that the last run did not use is lost',
    { partitions: [{}, {}, {}] },
    { directories: ['a', 'b', 'c'], ...generations(6, 5) },
    staleExcept(0),
  ],
  [
    'the logs of all remaining directories are intact',
    { data: dataOf('a', 'b', 'c'), partitions: [{}, {}, {}] },
    { directories: ['a', 'b', 'c'], ...generations(6, 5) },
    staleExcept(0, 2),
  ],
  ['a log that is no candidate is not listed', { partitions: [{ isr: [2], leader: 2 }] }, ONLY_A, lostExcept()],
  ['a sole replica is not listed if directories are only missing', { partitions: [SOLE] }, ONLY_A, lostExcept()],
  [
    'a sole replica is lost only in the outdated directory',
    { partitions: [SOLE, SOLE] },
    generations(5, 6),
    staleExcept(1),
  ],
  [
    'stale data stays recorded after an unfinished startup',
    { partitions: [SOLE, SOLE], registration: staleExcept(1) },
    {},
    staleExcept(1),
  ],
  ['a log that an unfinished startup has lost stays lost', { registration: lostExcept(1) }, {}, lostExcept(1)],
  ['all logs that an unfinished startup has lost stay lost', { registration: lostExcept() }, {}, lostExcept()],
  [
    'the intact logs of another topic save none',
    { registration: { lostData: true, intactLogs: new Map([['other', new Set([0])]]) } },
    {},
    lostExcept(),
  ],
]
for (const [rule, before, fields, losses] of REGISTRATIONS) {
  test(rule, () => {
    const [image, command] = [imageOf(before), { ...RESTART, ...fields }]
    const { id, incarnation, rack, listeners, directories } = command
    const registered = {
      id,
      incarnation,
      rack,
      listeners,
      directories,
      fenced: true,
      epoch: 21,
      revision: 21,
      lostData: false,
    }
    assert.deepEqual(written(image, [plan(image, command)]).brokers.get(id), { ...registered, ...losses })
  })
}

const intactAfter = (image: MetadataImage, command: RegisterBroker) =>
  written(image, [plan(image, command)])
    .brokers.get(1)!
    .intactLogs?.get(TOPIC_ID)

test('a broker that cannot list its logs has lost them all', () => {
  const { hasLog: _, ...command } = { ...RESTART, ...ONLY_A }
  assert.equal(intactAfter(imageOf({}), command), undefined)
})

test('the reported directories of a broker count even if its registration is gone', () => {
  assert.deepEqual(
    intactAfter({ ...imageOf({}), brokers: new Map() }, { ...RESTART, ...generations(6, 5) }),
    new Set([0]),
  )
})

test('the logs beyond the limit of a registration count as lost', () => {
  const image = imageOf({ partitions: Array(INTACT_LOGS_MAX + 1).fill({}) })
  assert.equal(intactAfter(image, { ...RESTART, ...ONLY_A, hasLog: () => true })?.size, INTACT_LOGS_MAX)
})

test('a registration requires that the levels and the registration are unchanged, and that the id has no session', () => {
  const own = (revision: number) => [
    { key: brokerKey(1), revision },
    { key: sessionKey(1), revision: 0 },
  ]
  const image = imageOf({})
  assert.deepEqual(plan(image, RESTART).ifRevision, [{ key: FEATURES_KEY, revision: 1 }, ...own(11)])
  assert.deepEqual(plan({ ...image, features: emptyImage.features }, RESTART).ifRevision, [
    { key: FEATURES_KEY, revision: 0 },
    ...own(11),
  ])
  assert.deepEqual(plan(emptyImage, RESTART).ifRevision, [{ key: CLUSTER_KEY, revision: 0 }, ...own(0)])
})

test('only the first broker writes the cluster id and the initial levels, and a later one raises an earlier level', () => {
  const formatted = (image: MetadataImage) => {
    const { clusterId, features } = written(image, [plan(image, RESTART)])
    return [clusterId, features.levels.get(METADATA_FEATURE)]
  }
  assert.deepEqual(
    [formatted(emptyImage), formatted(imageOf({ level: 4 }))],
    [
      ['new', 6],
      ['cluster', 6],
    ],
  )
})

test('a broker publishes what it supports, and how it is protected', () => {
  const published = (command: RegisterBroker) => written(emptyImage, [plan(emptyImage, command)]).supports.get(1)
  const plain = { incarnation: 'incarnation-of-1', ranges: featureRanges(SUPPORTED_FEATURES) }
  const all = { controlsAccess: true, protection: new Map([['a', 'b']]), machine: 'boot', cordoned: ['/a'] }
  assert.deepEqual(published({ ...plaintext(1), machine: null }), plain)
  assert.deepEqual(published({ ...plaintext(1), ...all }), { ...plain, ...all })
})

const MISSING: readonly [rule: string, Before, id: number, paths: { [id: string]: string }][] = [
  ['a missing directory is named by its path', {}, 1, { b: '/b' }],
  ['a missing directory without a known path is named by its id', { data: null }, 1, { b: 'directory.id=b' }],
  [
    'a directory stays missing over a restart',
    { data: { ...dataOf('a', 'b'), missing: new Map([['c', '/c']]) } },
    1,
    { b: '/b', c: '/c' },
  ],
  ['a new broker misses no directory', {}, 9, {}],
]
for (const [rule, before, id, paths] of MISSING) {
  test(rule, () => assert.deepEqual(Object.fromEntries(missingDirectories(imageOf(before), { id, ...ONLY_A })), paths))
}

const BLOCKS: readonly [bound: string, next: number, nowMs: number, first: number][] = [
  ['the previous block', 90_000, 50_000, 90_000],
  ['the clock', 30_000, 50_000, 50_000],
  ['one block for each revision', 3000, 5000, 20_000],
]
for (const [bound, next, nowMs, first] of BLOCKS) {
  test(`a block of producer ids starts after ${bound}`, () => {
    const image = { ...emptyImage, revision: 20, producerIds: { next, revision: 17 } }
    const puts = [{ key: PRODUCER_IDS_KEY, value: encodeProducerIds(first + 1000) }]
    const sets = [{ ifRevision: [{ key: PRODUCER_IDS_KEY, revision: 17 }], puts, deletes: [] }]
    assert.deepEqual(planProducerIds(image, nowMs), { sets, success: { first, count: 1000 } })
  })
}

test('a broker retires only without replicas, and only in its registered incarnation', () => {
  const image = clusterImage([
    { replicas: [1], isr: [1] },
    { replicas: [1, 2], isr: [1] },
  ])
  const withEmptyTopic = {
    ...image,
    topicsById: new Map([...image.topicsById, ['other', { ...image.topicsById.get(TOPIC_ID)!, partitions: [] }]]),
  }
  assert.deepEqual(planRetirement(image, plaintext(3)), {
    ifRevision: [{ key: brokerKey(3), revision: 13 }],
    puts: [],
    deletes: [brokerKey(3), supportsKey(3), brokerDataKey(3), sessionKey(3)],
  })
  assert.equal(planRetirement(image, plaintext(2)), null)
  assert.equal(planRetirement(withEmptyTopic, plaintext(2)), null)
  assert.equal(planRetirement(image, { id: 3, incarnation: 'earlier' }), null)
  assert.equal(planRetirement(image, plaintext(4)), null)
})
