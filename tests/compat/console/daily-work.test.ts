/**
 * What operators do in the console every day, on three machines, in a time zone with daylight saving. Each test checks
 * that a page says what is so, and that a change does what it says.
 */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { needs } from '../../support/debian.ts'
import { changeTasks } from './change-tasks.ts'
import { drainTasks } from './drain-tasks.ts'
import { formTasks } from './form-tasks.ts'
import { groupTasks } from './group-tasks.ts'
import { signInTasks } from './sign-in-tasks.ts'
import { ThreeMachines } from './three-machines.ts'

const firefox = await needs('firefox')

describe('the console on three machines', await needs('chromium', 'kcat', 'openssl'), () => {
  let cluster: ThreeMachines

  before(async () => {
    cluster = await ThreeMachines.start()
  })
  after(() => cluster[Symbol.asyncDispose]())

  changeTasks(() => cluster)
  formTasks(() => cluster)
  groupTasks(() => cluster)
  signInTasks(() => cluster, firefox)

  test('no page fails, contacts another host, or violates the content security policy', () => {
    const problems = cluster.console.browser.problems.filter((text) => !text.includes('net::ERR_'))
    assert.deepEqual(problems, [])
  })

  // These stop a console and a broker.
  drainTasks(() => cluster)
})
