import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskHealth } from '@ottla/base/logging'
import { FakeTime } from '@ottla/base/testing/fake-time.ts'
import { errorName } from '@ottla/protocol'
import { call, type Denied } from '../testing/admin-fixture.ts'
import { describeTaskFailures } from './10010-describe-task-failures.ts'

test('a caller that may describe the cluster learns why a rolling restart must wait', async () => {
  const describe = async (problem: string | null, denied: Denied = []) => {
    const served = describeTaskFailures({ health: new TaskHealth(new FakeTime()), restartProblem: () => problem })
    const { errorCode, restartProblem } = await call(served, { version: 0, request: {}, denied })
    return [errorName(errorCode), restartProblem]
  }
  assert.deepEqual(await describe(null), ['NONE', ''])
  assert.deepEqual(await describe('no keys'), ['NONE', 'no keys'])
  assert.deepEqual(await describe('no keys', [['describe', 'cluster', 'kafka-cluster']]), [
    'CLUSTER_AUTHORIZATION_FAILED',
    '',
  ])
})
