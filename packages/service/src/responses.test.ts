import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HttpError, INVALID_TOKEN, SIGN_IN_REQUIRED } from './http-error.ts'
import { errorResponse } from './responses.ts'

test('only status 401 has a challenge, which asks for a password only if that would help', () => {
  const password = 'Basic realm="Ottla", charset="UTF-8"'
  for (const [status, options, challenge] of [
    [401, {}, password],
    [401, { offersTokens: true }, `${password}, Bearer realm="Ottla"`],
    [401, { code: INVALID_TOKEN }, 'Bearer error="invalid_token"'],
    [401, { code: SIGN_IN_REQUIRED }, 'Bearer realm="Ottla"'],
    [403, {}, undefined],
  ] as const)
    assert.equal(errorResponse(new HttpError(status, 'No', options)).headers!['www-authenticate'], challenge)
})
