import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicImage } from '@ottla/metadata'
import { InSyncSets } from './in-sync.ts'

const TOPIC_ID = 'AAAAAAAAAAAAAAAAAAAABQ'

function imageOf(isr: readonly number[], elr: readonly number[]) {
  const partition = { index: 0, replicas: [1, 2, 3], isr, elr, leader: 1, leaderEpoch: 0, partitionEpoch: 0 }
  const fields = { internal: false, configs: new Map(), revision: 1 }
  const topic: TopicImage = { id: TOPIC_ID, name: 't', partitions: [partition], ...fields }
  return { topicsById: new Map([[TOPIC_ID, topic]]) }
}

function replica(brokerId: number, { highWatermark = 0, syncedOffset = 0, isOffline = false }) {
  const isLeader = brokerId === 1
  const partition = {
    topicId: TOPIC_ID,
    topicName: 't',
    index: 0,
    isLeader,
    isOffline,
    highWatermark,
    log: { syncedOffset },
  }
  return { brokerId, partition }
}

type Sample = readonly [isr: readonly number[], ...replicas: ReturnType<typeof replica>[]]

function anomaliesOf(samples: readonly Sample[], elr: readonly number[] = []) {
  const anomalies: string[] = []
  const sets = new InSyncSets(anomalies)
  for (const [isr, ...replicas] of samples) sets.inspect(replicas, imageOf(isr, elr))
  return anomalies
}

test('reports an in-sync replica that lacks a committed record only once, even after the leader has stopped', () => {
  const committed: Sample = [[1, 2], replica(1, { highWatermark: 5, syncedOffset: 7 })]
  const lagging: Sample = [[2], replica(2, { highWatermark: 3, syncedOffset: 4 })]
  const reported = ["not in sync: broker 2 of t-0's isr has synced 4 of 5"]
  assert.deepEqual(anomaliesOf([committed, lagging, lagging]), reported)
})

test('reports an eligible leader replica that lacks a committed record', () => {
  const committed: Sample = [[1], replica(1, { highWatermark: 5, syncedOffset: 7 }), replica(3, { syncedOffset: 0 })]
  assert.deepEqual(anomaliesOf([committed], [3]), ["not in sync: broker 3 of t-0's elr has synced 0 of 5"])
})

test('does not report replicas that are out of sync, have all committed records, or have a failed log', () => {
  const leader = replica(1, { highWatermark: 5, syncedOffset: 5 })
  const fine = [replica(2, { highWatermark: 2, syncedOffset: 5 }), replica(3, { syncedOffset: 1 })]
  const failed = replica(2, { syncedOffset: 0, isOffline: true })
  assert.deepEqual(
    anomaliesOf([
      [[1, 2], leader, ...fine],
      [[1, 2], leader, failed],
    ]),
    [],
  )
})
