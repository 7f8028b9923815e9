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
