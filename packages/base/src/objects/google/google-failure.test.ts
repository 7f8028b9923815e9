import assert from 'node:assert/strict'
import { test } from 'node:test'
import { diagnose } from './google-failure.ts'

const jsonOf = (reason: string, message: string) => JSON.stringify({ error: { message, errors: [{ reason }] } })

test('a reason has whatever the response says, and decides only at its start and with its status', () => {
  for (const [status, text, failure, reason] of [
    [403, jsonOf('rateLimitExceeded', 'Slow'), 'throttled', 'rateLimitExceeded: Slow'],
    [403, jsonOf('userRateLimitExceeded', 'Slow'), 'throttled', 'userRateLimitExceeded: Slow'],
    [403, jsonOf('other', 'RateLimitExceeded: x'), 'denied', 'other: RateLimitExceeded: x'],
    [403, ' No such object\n', 'denied', 'No such object'],
    [412, jsonOf('orgPolicyConstraintFailed', 'x'), 'denied', 'orgPolicyConstraintFailed: x'],
    [412, jsonOf('conditionNotMet', 'orgPolicy'), 'precondition-failed', 'conditionNotMet: orgPolicy'],
    [400, "doesn't match calculated", 'unavailable', "doesn't match calculated"],
    [403, "doesn't match calculated", 'denied', "doesn't match calculated"],
    [400, '{"error":{"message":"Bad"}}', 'denied', 'Bad'],
    [409, '{"error":{"errors":[]}}', 'unavailable', ''],
    [429, '{}', 'throttled', ''],
    [416, 'a < b', 'past-end', 'a < b'],
    [502, '<html>', 'unavailable', ''],
  ] as const)
    assert.deepEqual(diagnose({ status, headers: {}, text }), { failure, reason })
})
