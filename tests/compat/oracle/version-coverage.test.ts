import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { ApiVersions } from '@ottla/protocol/apis/18-api-versions.ts'
import { CLOSED, NOTHING } from './run.ts'
import { call, raw, type Step, scenario } from './scenario.ts'
import { servedByBoth, versionsTested } from './version-coverage.ts'

const GOOD = { topics: [{ name: '@a', errorCode: 'NONE' }] }
const REJECTED = { topics: [{ name: '@a', errorCode: 'NONE' }, { topicConfigErrorCode: 'TOPIC_AUTHORIZATION_FAILED' }] }
const OWN = call(Metadata, { topics: [] })

/** Whether version 9 counts as tested with a valid and with an invalid request. */
function coverageOf(step: Step, outcome: unknown): [well: boolean, badly: boolean] {
  const one = scenario(Metadata, 'one', { covers: [], versions: [9, 9], steps: [step] })
  const { well, badly } = versionsTested(Metadata, [one], (_, version) => (version === 9 ? [outcome] : undefined))
  return [well.has(9), badly.has(9)]
}

describe('coverage of API versions', () => {
  test('classifies a request as valid if its response has no error, and as invalid otherwise', () => {
    assert.deepEqual(coverageOf(OWN, GOOD), [true, false])
    assert.deepEqual(coverageOf(OWN, REJECTED), [false, true])
    assert.deepEqual(coverageOf(OWN, CLOSED), [false, true])
  })

  test('classifies a request without a response as neither valid nor invalid', () => {
    assert.deepEqual(coverageOf(OWN, NOTHING), [false, false])
  })

  test('ignores steps that use another API or another version', () => {
    assert.deepEqual(coverageOf(call(ApiVersions, {} as never), GOOD), [false, false])
    assert.deepEqual(coverageOf(call(Metadata, { topics: [] }, { version: 12 }), GOOD), [false, false])
    assert.deepEqual(coverageOf(raw(Buffer.alloc(0)), CLOSED), [false, false])
  })

  test('a raw request counts toward version coverage if its response is decoded', () => {
    const step = raw(Buffer.alloc(0), { replies: [{ api: Metadata }] })
    assert.deepEqual(coverageOf(step, [{ correlationId: 5, reply: GOOD }]), [true, false])
    assert.deepEqual(coverageOf(step, [CLOSED]), [false, true])
    const other = raw(Buffer.alloc(0), { replies: [{ api: Metadata, version: 1 }] })
    assert.deepEqual(coverageOf(other, [CLOSED]), [false, false])
  })

  test('includes only API versions that both brokers advertise and at least one broker implements', () => {
    const range = (apiKey: number, minVersion: number, maxVersion: number) => ({ apiKey, minVersion, maxVersion })
    const ours = { apiKeys: [range(0, 0, 12), range(3, 2, 13), range(18, 0, 4)] }
    const theirs = { apiKeys: [range(0, 0, 5), range(3, 0, 4), range(16, 0, 5)] }
    const served = servedByBoth(theirs, ours)
    assert.deepEqual(
      served.map(({ api, versions }) => [api.name, versions]),
      [
        ['Produce', [3, 4, 5]],
        ['Metadata', [2, 3, 4]],
      ],
    )
  })
})
