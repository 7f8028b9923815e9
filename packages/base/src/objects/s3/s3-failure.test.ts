import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rethrow } from './s3-failure.ts'

// The SDK exports its classifiers, but not their lists.
const LISTS = '../../../dist-es/submodules/retry/service-error-classification/constants.js'
const { THROTTLING_ERROR_CODES, TRANSIENT_ERROR_CODES } = await import(
  new URL(LISTS, import.meta.resolve('@smithy/core/retry')).href
)

const failing =
  (name: string, more = {}) =>
  () =>
    rethrow({ name, message: 'Why', $metadata: { httpStatusCode: 400 }, ...more })

test('what the SDK retries, and what AWS documents as transient, is no denial', () => {
  const documented = [
    'IDPCommunicationErrorException',
    'KMS.ThrottlingException',
    'BadDigest',
    'IncompleteBody',
    'TemporaryRedirect',
  ]
  for (const name of [...THROTTLING_ERROR_CODES, ...TRANSIENT_ERROR_CODES, ...documented])
    assert.throws(failing(name), { failure: 'unavailable' }, name)
  assert.throws(failing('Other', { $retryable: {} }), { failure: 'unavailable' })
  for (const name of ['AccessDenied', 'InvalidIdentityTokenException', 'KMS.DisabledException', 'PermanentRedirect'])
    assert.throws(failing(name), { failure: 'denied' }, name)
})
