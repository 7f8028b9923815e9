/**
 * The tasks that are tested on Ottla (ottla.test.ts) and on Apache Kafka (on-kafka.ts). They share one cluster and one
 * browser.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { accessTasks } from './access-tasks.ts'
import { auditTasks } from './audit-tasks.ts'
import { permissionTasks } from './permission-tasks.ts'
import type { SecuredConsole } from './secured-console.ts'

/** `started` returns the console once the tests run. */
export function allTasks(started: () => SecuredConsole): void {
  permissionTasks(started)
  accessTasks(started)
  auditTasks(started)

  test('no page fails, contacts another host, or violates the content security policy', () => {
    assert.deepEqual(started().browser.problems, [])
  })
}
