import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addDeadJobs } from '@ottla/client/testing/dead-jobs.ts'
import { onTwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { DeleteRecords } from '@ottla/protocol/apis/21-delete-records.ts'
import { commandLine } from '../testing/cli-fixture.ts'

test(
  'queue retry keeps to its count, and reports the jobs that it has sent before a failure',
  onTwoBrokers(async (fixture) => {
    const ottla = commandLine(fixture)
    await addDeadJobs(fixture.client)
    assert.equal(await ottla('queue retry q --count 1'), 'Sent 1 dead job back to q\n')
    fixture.faults.reject(DeleteRecords, ({ topics }) => topics[0]!.partitions[0]!.partitionIndex === 1)
    assert.equal(await ottla('queue retry q', { code: 1 }), 'Sent 1 dead job back to q\nottla: planted\n')
    fixture.faults.clear()
    assert.deepEqual(JSON.parse(await ottla('queue retry q --json')), { retried: 2, kept: 0 })
    await ottla('queue pause typo', { code: 4 })
  }),
)
