import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { ReadyRecords } from './ready-records.ts'
import type { Delivery, ShareSession } from './share-session.ts'

/**
 * Simulates brokers with the given round-trip times and one handler that takes 200 ms. `hasRecords` selects brokers
 * with a backlog.
 */
function worker(roundTripsMs: readonly number[], hasRecords: (broker: number) => boolean = () => true) {
  const time = new FakeTime()
  const sessions = roundTripsMs.map(
    () => ({ deliveriesMax: 5, records: { acknowledge() {} } }) as unknown as ShareSession,
  )
  const fetching = new Set<ShareSession>()
  const onWanted = (): void => {
    for (const [broker, session] of sessions.entries()) {
      if (fetching.has(session) || ready.wantedCount(session) === 0 || !hasRecords(broker)) continue
      fetching.add(session)
      time.after(roundTripsMs[broker]!, () => {
        fetching.delete(session)
        ready.add([{ session, held: { isLost: false, lock: { endMs: Infinity } } } as Delivery])
      })
    }
  }
  const ready: ReadyRecords = new ReadyRecords({ clock: time, timers: time, recordsMax: 100, onWanted })
  /** Resolves with the broker that each record came from. */
  const work = async (count: number): Promise<number[]> => {
    const brokers: number[] = []
    while (brokers.length < count) {
      brokers.push(sessions.indexOf((await ready.next(new AbortController().signal)).session))
      await time.sleep(200)
    }
    return brokers
  }
  return { time, work }
}

test('a backlog on a low-latency broker does not starve the partitions on high-latency brokers', async () => {
  const { time, work } = worker([1, 2, 30])
  assert.deepEqual(await time.until(work(6)), [0, 1, 2, 0, 1, 2])
})

test('an idle handler waits only briefly for a broker whose records another member has acquired', async () => {
  let isTaken = false
  const { time, work } = worker([1, 30], (broker) => broker === 0 || !isTaken)
  await time.until(work(1))
  isTaken = true
  const fromMs = time.monotonicMs()
  assert.deepEqual(await time.until(work(3)), [0, 0, 0])
  assert.equal(time.monotonicMs() - fromMs, 100 + 3 * 201)
})

test('releases prefetched records after a slow synchronous handler has blocked the event loop', async () => {
  let nowMs = 0
  const time = new FakeTime()
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs }
  const ready = new ReadyRecords({ clock, timers: time, recordsMax: 100, onWanted() {} })
  const sent: string[] = []
  const records = { acknowledge: (_: unknown, type: string) => sent.push(type) }
  const delivery = { session: { deliveriesMax: 5, records }, held: { isLost: false, lock: { endMs: Infinity } } }
  ready.add([delivery, delivery, delivery] as unknown as Delivery[])
  const { signal } = new AbortController()
  await ready.next(signal)
  nowMs += 200
  void ready.next(signal)
  assert.deepEqual(sent, ['unprocessed', 'unprocessed'])
})
