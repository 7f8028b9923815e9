import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicDescription } from '@ottla/client/admin'
import { type ElectionOutlook, leaderlessAdvice } from './leaderless-advice.ts'

/** Only the last partition has a leader, and its replica on broker 9 is down. */
const topicOf = (name: string) => {
  const partitions = [
    { partition: 0, leader: -1, replicas: [1] },
    { partition: 1, leader: -1, replicas: [1, 2] },
    { partition: 2, leader: 0, replicas: [0, 9] },
  ]
  return { name, partitions } as unknown as TopicDescription
}

function adviceFor(...outlooks: [partition: number, dueInMs: number, ...awaited: number[]][]) {
  const elections = outlooks.map(([partition, dueInMs, ...awaited]) => ({ topic: 'a', partition, dueInMs, awaited }))
  return leaderlessAdvice([topicOf('a')], { brokers: [], elections: elections as ElectionOutlook[] })
}

test('without word from the controller, it advises starting brokers only if one with a replica is down', () => {
  const brokers = [{ id: 0 }, { id: 1 }]
  assert.deepEqual(leaderlessAdvice([topicOf('a')], { brokers }), {
    advice: 'Start the brokers that host its replicas.',
    values: {},
  })
  assert.match(leaderlessAdvice([topicOf('a'), topicOf('b')], { brokers }).advice, /host their replicas/)
  const running = leaderlessAdvice([topicOf('a')], { brokers: [...brokers, { id: 2 }] })
  assert.match(running.advice, /^All brokers with a replica are running/)
  assert.deepEqual(running.values, { running: true })
  assert.match(adviceFor([2, 0]).advice, /^Start the brokers/)
})

test('names the time of the last election, and the brokers that it waits for', () => {
  assert.deepEqual(adviceFor([0, 118_001, 10, 3], [1, 5_000, 3, 2]), {
    advice:
      'The controller will elect the most complete running replica within 119 s. Until then it waits for brokers 2, 3, 10, which may have newer records after the crash.',
    values: { electing: 2, electionSeconds: 119, awaited: '2, 3, 10' },
  })
  assert.deepEqual(adviceFor([0, 0]), {
    advice: 'The controller will elect the most complete running replica for 1 of them as soon as one reports its log.',
    values: { electing: 1, electionSeconds: 0 },
  })
  assert.match(adviceFor([0, 120_000]).advice, /within 2 minutes\.$/)
  assert.match(adviceFor([0, 121_000]).advice, /within 3 minutes\.$/)
})

test('names the brokers without which no election will follow', () => {
  const { advice, values } = adviceFor([0, -1, 2], [1, -1, 1])
  assert.match(
    advice,
    /^No election will follow, because only brokers 1, 2 have all the records\. Start them\. If that/,
  )
  assert.deepEqual(values, { blocked: 2, onlyOn: '1, 2' })
  const mixed = adviceFor([0, -1, 2], [1, 1_000])
  assert.match(mixed.advice, /1 s\. No election will follow for 1 of them, because only broker 2 has .* Start it\./)
  assert.deepEqual(mixed.values, { electing: 1, electionSeconds: 1, blocked: 1, onlyOn: '2' })
})
