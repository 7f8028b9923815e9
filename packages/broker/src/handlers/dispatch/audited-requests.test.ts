import assert from 'node:assert/strict'
import { test } from 'node:test'
import { contextOf } from '../../testing/admin-fixture.ts'
import { actorOf } from './audited-requests.ts'

test("the actor of a request has its connection and its person's name, but not the resources of a service", () => {
  const connection = { address: '127.0.0.1', port: 50_000, clientId: 'test', listener: 'PLAINTEXT' }
  const ann = { principal: 'User:ann', fullName: 'Ann Lee' }
  assert.partialDeepStrictEqual(actorOf({ ...contextOf(0), ...ann }), { ...ann, ...connection })
  assert.equal(actorOf({ ...contextOf(0), principal: 'Service:health?topic=*' }).principal, 'Service:health')
})
