import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import type { Client } from '@ottla/client'
import type { ClusterState } from './cluster-state.ts'
import { NO_TRAFFIC, sampleTraffic, TrafficMeter, withTraffic } from './traffic.ts'

const BUSY = { bytesIn: 1, bytesOut: 2, requests: 3 }

function stateOf(...sizes: number[]): ClusterState {
  return {
    brokers: [],
    partitions: sizes.map((bytes, partition) => ({
      topic: 't',
      partition,
      replicas: [1],
      leader: 1,
      bytes,
      isMoving: false,
    })),
  }
}

test('a sample is the second of two readings with a pause between them, and a cluster without records needs none', async (t) => {
  const time = new FakeTime()
  const events: number[] = []
  t.mock.method(TrafficMeter.prototype, 'read', async () => {
    await time.sleep(1)
    return new Map(events.push(time.monotonicMs()) === 2 ? [['t-1', BUSY]] : [])
  })
  const client = { ports: { clock: time, timers: time } } as unknown as Client
  const sampleOf = (state: ClusterState) =>
    time.until(sampleTraffic(client, state, { signal: new AbortController().signal }))
  assert.deepEqual([await sampleOf(stateOf(0, 0)), events], [new Map(), []])
  const { partitions } = withTraffic(stateOf(0, 1), await sampleOf(stateOf(0, 1)))
  assert.deepEqual(
    [partitions.map(({ traffic }) => traffic), events],
    [
      [NO_TRAFFIC, BUSY],
      [1, 2_002],
    ],
  )
})
