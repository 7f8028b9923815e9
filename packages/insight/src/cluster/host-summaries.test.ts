import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BrokerSummary } from '../views.ts'
import { hostSummaries } from './host-summaries.ts'

function running(id: number, figures: Partial<BrokerSummary> = {}): BrokerSummary {
  const place = { id, address: '', host: '', rack: null }
  return { ...place, leaders: 1, replicas: 0, logBytes: 10, disks: [], utilization: null, problem: null, ...figures }
}

/** The first name is the host of broker 1. One partition has a replica on each broker of `replicas`. */
function summariesOf(
  hosts: string[],
  brokers: BrokerSummary[],
  { replicas = [1, 2, 3, 4], silent = [] as number[] } = {},
) {
  const hostById = new Map(hosts.map((host, index) => [index + 1, host]))
  return hostSummaries({ hostById, brokers, silent, partitions: [{ replicas }] })
}

test('adds up the brokers of a host, and gives it the utilization of the busiest', () => {
  const disks = [{ path: '/data/1', freeBytes: 1, totalBytes: 2 }]
  const brokers = [running(1, { utilization: 0.2, disks }), running(2), running(3, { utilization: 0.9, leaders: 5 })]
  assert.deepEqual(summariesOf(['b', 'a', 'b'], brokers), [
    { name: 'b', brokers: [1, 3], down: [], leaders: 6, replicas: 2, logBytes: 20, disks, utilization: 0.9 },
    { name: 'a', brokers: [2], down: [], leaders: 1, replicas: 1, logBytes: 10, disks: [], utilization: null },
  ])
})

test('has no hosts if each has one broker, even if a host has a second one that is drained and stopped', () => {
  assert.deepEqual(summariesOf(['a', 'b', 'c'], [running(1), running(2)]), [])
  assert.deepEqual(summariesOf(['a', 'b', 'b'], [running(1), running(2)], { replicas: [1, 2] }), [])
})

test('counts stopped and unresponsive brokers as down, and gives no partial size', () => {
  const brokers = [running(1), running(2, { logBytes: null })]
  assert.deepEqual(
    summariesOf(['a', 'a', 'b', 'b'], brokers, { silent: [2] }).map((host) => [
      host.down,
      host.replicas,
      host.logBytes,
    ]),
    [
      [[2], 2, null],
      [[3, 4], 2, null],
    ],
  )
})
