import assert from 'node:assert/strict'
import { test } from 'node:test'
import { emptyImage, type MetadataImage } from '@ottla/metadata'
import { restartProblemOf } from './restart-problem.ts'

/** Returns the live brokers that pass the probe without keys. `started` is in order, and 1000 shares the pod of 0. */
function passing(started: readonly number[], live = started): number[] {
  const listenersOf = (id: number) => [{ name: 'INTERNAL', host: `pod-${id % 1000}`, port: 9091 }]
  const image = {
    ...emptyImage,
    brokers: new Map(started.map((id, epoch) => [id, { id, epoch, listeners: listenersOf(id) }] as const).toSorted()),
    sessions: new Map(live.map((id) => [id, {}])),
  } as unknown as MetadataImage
  const parts = {
    image: () => image,
    session: { isLive: true },
    remoteStorage: null,
    addressProblem: () => null,
    listeners: { restartProblem: 'no keys' },
  }
  for (const brokerId of live) assert.equal(restartProblemOf({ ...parts, brokerId }, { isProbe: false }), 'no keys')
  return live.filter((brokerId) => restartProblemOf({ ...parts, brokerId }, { isProbe: true }) === null)
}

test('without OAuth keys, the probe passes for all brokers of the oldest running pod, and for no others', () => {
  assert.deepEqual(passing([0]), [0])
  assert.deepEqual(passing([1001, 0, 1000, 1]), [1001, 1])
  assert.deepEqual(passing([2, 1, 0], [1, 0]), [1])
})

test('a rolling restart waits for the session first, then for the object store, the address and the keys', () => {
  const tiered = { name: 't', configs: new Map([['remote.storage.enable', 'true']]), partitions: [{ replicas: [1] }] }
  const healthy = {
    brokerId: 1,
    image: () => emptyImage,
    session: { isLive: true },
    remoteStorage: null,
    addressProblem: () => null,
    listeners: { restartProblem: null },
  }
  let parts: Parameters<typeof restartProblemOf>[0] = healthy
  assert.equal(restartProblemOf(parts, { isProbe: true }), null)
  for (const [fault, expected] of [
    [{ listeners: { restartProblem: 'no keys' } }, /no keys/],
    [{ addressProblem: () => 'wrong address' }, /wrong address/],
    [{ image: () => ({ ...emptyImage, topicsById: new Map([['id', tiered as never]]) }) }, /has no object store/],
    [{ remoteStorage: { location: { problem: 'wrong bucket' } } }, /wrong bucket/],
    [{ session: { isLive: false } }, /has no session/],
  ] as const) {
    parts = { ...parts, ...fault }
    for (const isProbe of [true, false]) assert.match(restartProblemOf(parts, { isProbe })!, expected)
  }
})
