/** Turns a change that has failed in any part into an error response, which says what was done and what was not. */
import { listed } from '@ottla/base'
import { type ChangeResult, errorsOf, StalePlanError } from '@ottla/insight/changes'
import { HttpError, httpErrorOf } from '@ottla/service'

/** Resolves with the parts if all of them are done. */
export async function requireComplete<Part>(
  change: Promise<ChangeResult<Part>>,
  nameOf: (part: Part) => string,
): Promise<readonly Part[]> {
  const { done, failed } = await change.catch((error: Error) => {
    throw failureOf([error])
  })
  if (failed.length === 0) return done
  const unknown = failed.filter(({ mayBeDone }) => mayBeDone).map(({ part }) => part)
  const notDone = failed.filter(({ mayBeDone }) => !mayBeDone).map(({ part }) => part)
  const summary = Object.entries({ Done: done, Failed: notDone, 'Outcome unknown': unknown })
    .filter(([, parts]) => parts.length > 0)
    .map(([label, parts]) => `${label}: ${listed(parts.map(nameOf))}`)
    .join('. ')
  throw failureOf(errorsOf({ failed }), done.length + unknown.length === 0 ? undefined : summary)
}

/**
 * The first error determines the status and the code. The summary has a line of its own, which a page keeps if it
 * translates the code.
 */
export function failureOf(errors: readonly Error[], summary?: string): HttpError {
  const [cause] = errors
  const { status, code } = cause instanceof StalePlanError ? { status: 409, code: 'PLAN_IS_OLD' } : httpErrorOf(cause)
  const reasons = listed([...new Set(errors.map(({ message }) => message))], { separator: '; ' })
  const message = summary === undefined ? reasons : `${reasons}.\n${summary}`
  return new HttpError(status, message, { cause, ...(code !== null && { code }) })
}
