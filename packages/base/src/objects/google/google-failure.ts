/** Classifies an error response of Cloud Storage's JSON API. */
import { failureOfStatus } from '../bucket/bucket-api.ts'
import type { Diagnosis, Reply } from '../bucket/rest-client.ts'

export function diagnose(reply: Reply): Diagnosis {
  const reason = reasonOf(reply)
  return { failure: failureOf(reply.status, reason), reason }
}

function failureOf(status: number, reason: string): Diagnosis['failure'] {
  if (status === 429 || /^(user)?RateLimitExceeded:/i.test(reason)) return 'throttled'
  if (status === 404 && reason.includes('No such object')) return 'absent'
  // A request that violates a constraint of an organization policy also gets 412.
  if (status === 412) return /violates constraint|^orgPolicy/i.test(reason) ? 'denied' : 'precondition-failed'
  if (status === 416) return 'past-end'
  // These are a race with another request for the object, and content that was changed on the way.
  if (status === 409 || (status === 400 && reason.includes("doesn't match calculated"))) return 'unavailable'
  return failureOfStatus(status)
}

interface ErrorBody {
  readonly error?: { readonly message?: string; readonly errors?: readonly { readonly reason?: string }[] }
}

/**
 * The error of a download is a line of text. Other pages are not quoted, because a proxy may repeat the URL of an
 * upload session.
 */
function reasonOf({ text }: Reply): string {
  try {
    const { message, errors } = (JSON.parse(text) as ErrorBody).error ?? {}
    return [errors?.[0]?.reason, message].filter(Boolean).join(': ')
  } catch {
    return /<\w|upload_id/.test(text) ? '' : text.trim()
  }
}
