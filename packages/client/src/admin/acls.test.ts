import assert from 'node:assert/strict'
import { test } from 'node:test'
import { errorCode } from '@ottla/protocol'
import { DeleteAcls } from '@ottla/protocol/apis/31-delete-acls.ts'
import { fakeCluster, settled } from '../testing/fake-broker.ts'
import { deleteAcls } from './acls.ts'

test('deleteAcls rejects if an ACL matches but is not deleted', async () => {
  const { time, broker, open } = await fakeCluster()
  const match = {
    errorCode: errorCode('UNKNOWN_SERVER_ERROR'),
    errorMessage: 'The store is read-only',
    resourceType: 2,
    resourceName: 'orders',
    patternType: 3,
    principal: 'User:ann',
    host: '*',
    operation: 3,
    permissionType: 3,
  }
  broker.on(DeleteAcls, () => ({
    throttleTimeMs: 0,
    filterResults: [{ errorCode: 0, errorMessage: null, matchingAcls: [match] }],
  }))
  await assert.rejects(settled(time, deleteAcls(await open(), [{}]), 1000), /User:ann.*The store is read-only/)
})

test('deleteAcls sends nothing if all fields of a filter are undefined, but accepts some that are', async () => {
  const { time, broker, open } = await fakeCluster()
  broker.on(DeleteAcls, () => ({ throttleTimeMs: 0, filterResults: [] }))
  const client = await open()
  const unset = { principal: undefined as never }
  await assert.rejects(deleteAcls(client, [{ host: '*' }, unset]), /"principal" is undefined.*every ACL/)
  assert.equal(broker.count(DeleteAcls), 0)
  await settled(time, deleteAcls(client, [{ ...unset, host: '*' }]), 1000)
  assert.equal(broker.count(DeleteAcls), 1)
})
