import assert from 'node:assert/strict'
import { test } from 'node:test'
import { onTwoBrokers } from '@ottla/client/testing/two-brokers.ts'
import { ExplainAccess } from '@ottla/protocol/apis/10030-explain-access.ts'
import { requirePermissions } from './required-permissions.ts'
import { needOf } from './subject-access.ts'

test(
  'a denied permission rejects a request, and an unconfirmed one only if nothing else checks it',
  onTwoBrokers(async ({ client, deny, faults }) => {
    const needs = [needOf('write', 'a-value'), needOf('alterConfigs', null)]
    await deny('alterConfigs cluster')
    await assert.rejects(requirePermissions(client, needs), /required permission is AlterConfigs on the cluster$/)
    faults.reject(ExplainAccess)
    await requirePermissions(client, needs)
    await assert.rejects(
      requirePermissions(client, needs, { isFinal: true }),
      /not confirmed that you have Write on the topic "a"/,
    )
  }),
)
