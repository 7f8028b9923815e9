import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DailyTraffic, TrafficMean } from './traffic-mean.ts'

const sampleOf = (bytes: number) => new Map([['t-0', { bytesIn: bytes, bytesOut: 2 * bytes, requests: 3 * bytes }]])

test('a young mean is the plain one, and an old one weighs a sample by its share of the time constant', () => {
  const mean = new TrafficMean(400)
  for (const [bytes, durationMs, expected] of [
    [80, 100, 80],
    [999, 0, 80],
    [40, 300, 50],
    [10, 100, 40],
    [7, 800, 7],
  ] as const) {
    mean.add(sampleOf(bytes), durationMs)
    assert.deepEqual(mean.byPartition, sampleOf(expected))
  }
  assert.equal(mean.ageMs, 1_300)
})

test('a partition without traffic decays until it is forgotten, and an instant sample is ignored', () => {
  const mean = new TrafficMean(200)
  mean.add(sampleOf(1), 0)
  assert.equal(mean.byPartition.size, 0)
  mean.add(sampleOf(1 / 128), 200)
  mean.add(new Map(), 100)
  assert.deepEqual(mean.byPartition, sampleOf(1 / 256))
  mean.add(new Map(), 100)
  assert.equal(mean.byPartition.size, 0)
})

test("the day's mean is the same at every hour if the traffic repeats daily, and forgets traffic that has ended", () => {
  const daily = new DailyTraffic()
  const busy = new Map([['t-0', { bytesIn: 600, bytesOut: 0, requests: 0 }]])
  // Samples of 48 minutes do not end with the periods.
  const means = Array.from({ length: 125 }, (_, sample) => {
    daily.add(sample < 90 && sample % 30 < 5 ? busy : new Map(), 48 * 60_000)
    return Math.round(daily.mean().get('t-0')?.bytesIn ?? 0)
  })
  assert.deepEqual([means[0], means[9]], [600, 300])
  assert.deepEqual(new Set(means.slice(29, 90)), new Set([100]))
  assert.equal(means.at(-1), 0)
})

test("the steady mean ignores small changes of a partition's traffic, until they add up", () => {
  const daily = new DailyTraffic()
  const means = [100, 110, 90, 119, 125, 0].map((bytesIn) => {
    daily.add(new Map([['t-0', { bytesIn, bytesOut: 0, requests: 0 }]]), 24 * 60 * 60_000)
    return Math.round(daily.steadyMean().get('t-0')?.bytesIn ?? 0)
  })
  assert.deepEqual(means, [100, 100, 100, 100, 125, 0])
})

const HOUR_MS = 3_600_000

test("the day's mean advances every three hours, and a sample counts for one day at most", () => {
  const daily = new DailyTraffic()
  const after = (bytes: number, hours: number) => {
    daily.add(sampleOf(bytes), hours * HOUR_MS)
    return [Math.round(daily.mean().get('t-0')!.bytesIn), daily.ageMs / HOUR_MS]
  }
  assert.deepEqual(after(800, 48), [800, 24])
  assert.deepEqual(after(0, 2), [800, 26])
  assert.deepEqual(after(0, 1), [700, 27])
  assert.deepEqual(after(0, 7), [500, 34])
})

test('the steady mean follows every change on the first day, and later one of over a fifth in any measure', () => {
  const steadyAfter = (hours: number, changes: object) => {
    const daily = new DailyTraffic()
    daily.add(sampleOf(100), hours * HOUR_MS)
    daily.steadyMean()
    daily.add(new Map([['t-0', { ...sampleOf(100).get('t-0')!, ...changes }]]), hours * HOUR_MS)
    return Object.values(daily.steadyMean().get('t-0')!).join()
  }
  assert.equal(steadyAfter(3, { bytesIn: 110 }), '105,200,300')
  assert.equal(steadyAfter(24, { bytesIn: 120, bytesOut: 160 }), '100,200,300')
  assert.equal(steadyAfter(24, { bytesOut: 159 }), '100,159,300')
  assert.equal(steadyAfter(24, { requests: 361 }), '100,200,361')
})
