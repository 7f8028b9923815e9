import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withHost } from './cluster-changes.ts'
import type { Cluster } from './host-file.ts'
import { withAddedHosts, withHostChanges } from './host-list.ts'
import { newCluster } from './new-cluster.ts'
import { FakeSite } from './testing/fake-hosts.ts'

const FIVE = newCluster(new FakeSite().operator, 'a,b,c,d,e', {})
const idsOf = ({ hosts }: Cluster) => hosts.map(({ name, nodeId }) => `${name}${nodeId}`).join()

test('hosts are removed down to three, and an added one gets the id after the highest', () => {
  assert.equal(idsOf(withHostChanges(FIVE, { removeHosts: 'E, d' })), 'a1,b2,c3')
  const { cluster } = withAddedHosts(withHostChanges(FIVE, { removeHosts: 'd' }), { list: 'f' })
  assert.equal(idsOf(cluster), 'a1,b2,c3,e5,f6')
})

test('a description that has too few hosts can still be changed', () => {
  const two = { ...FIVE, hosts: FIVE.hosts.slice(0, 2) }
  assert.equal(idsOf(withHostChanges(two, { replaceHost: ['b', 'f'] })), 'a1,f2')
})

test('an added host needs a rack if any other has one', () => {
  assert.throws(() => withAddedHosts(withHost(FIVE, 'b', { rack: 'x' }), { list: 'f' }), /pass --racks/)
})

test('a host that gets its former name back is known to etcd by both', () => {
  const moved = withHostChanges(FIVE, { replaceHost: ['b', 'f'] })
  assert.deepEqual(moved.etcdMembers, ['a', 'f', 'c'])
  assert.deepEqual(withHostChanges(moved, { replaceHost: ['f', 'b'] }), withHost(FIVE, 'b', { formerNames: ['f'] }))
})
