import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTopics, deleteRecords, deleteTopics } from '@ottla/client/admin'
import { onTwoBrokers, reasonOf } from '@ottla/client/testing/two-brokers.ts'
import { checkDeletion } from './deletion-check.ts'

/** The settings of a topic, and the outcomes of deleting its records and of deleting the topic. */
const CASES = [
  [{}, 'done', 'done'],
  [{ 'cleanup.policy': 'delete' }, 'done', 'done'],
  [{ 'cleanup.policy': 'compact,delete' }, 'done', 'done'],
  [{ 'cleanup.policy': 'delete,compact' }, 'done', 'done'],
  [{ 'cleanup.policy': 'compact' }, 'POLICY_VIOLATION', 'done'],
  [{ 'deletion.protection': 'false' }, 'done', 'done'],
  [{ 'deletion.protection': 'true' }, 'POLICY_VIOLATION', 'POLICY_VIOLATION'],
] as const

test(
  'a preview refuses exactly the deletions that the brokers refuse',
  onTwoBrokers(async ({ client }) => {
    for (const [index, [configs, ...expected]] of CASES.entries()) {
      const name = `topic-${index}`
      await createTopics(client, [{ name, assignments: [[1], [2]], configs }])
      const checks = [
        await checkDeletion(client, name, { of: 'records' }),
        await checkDeletion(client, name, { of: 'topic' }),
      ]
      const outcomes = [
        ...(await deleteRecords(client, [{ topic: name, partition: 0, beforeOffset: 0 }])),
        ...(await deleteTopics(client, [name])),
      ]
      const label = JSON.stringify(configs)
      assert.deepEqual(
        checks.map(({ refusal }) => reasonOf(refusal)),
        expected,
        label,
      )
      assert.deepEqual(
        outcomes.map(({ error }) => reasonOf(error)),
        expected,
        label,
      )
    }
  }),
)
