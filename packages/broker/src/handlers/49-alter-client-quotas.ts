/**
 * AlterClientQuotas (49): changes the quotas of users, client ids and IP addresses. Valid entries are applied even if
 * others are rejected.
 */

import { isAddress } from '@ottla/base'
import type { ProtocolError } from '@ottla/protocol'
import { AlterClientQuotas } from '@ottla/protocol/apis/49-alter-client-quotas.ts'
import type { AlterQuotas, ControllerClient } from '../cluster/commands/controller-client.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'
import { errorFields, invalidRequest } from './request/reply-errors.ts'

type Parts = Pick<BrokerParts, 'controllerAs' | 'addressOf'>

export function alterClientQuotas(parts: Parts): ServedApi<typeof AlterClientQuotas> {
  const handle: Handler<typeof AlterClientQuotas> = (context, { entries, validateOnly }) => {
    requireOnCluster(context, 'alterConfigs')
    const alterations = entries.map(({ entity, ops }) => ({
      entity: entity.map(({ entityType, entityName }) => ({ type: entityType, name: entityName })),
      changes: ops.map(({ key, value, remove }) => ({ name: key, value: remove ? null : finite(value) })),
    }))
    return alter({ ...parts, controller: parts.controllerAs(context) }, alterations, { validateOnly }).then(
      (outcomes) => ({
        entries: entries.map(({ entity }, i) => ({ entity, ...errorFields(outcomes[i]) })),
      }),
    )
  }
  return serve(AlterClientQuotas, handle, ({ entries }, { code, message }) => ({
    entries: entries.map(({ entity }) => ({ entity, errorCode: code, errorMessage: message })),
  }))
}

/** Alters the quotas. Host names are resolved on this broker, because the controller's decision logic cannot do I/O. */
async function alter(
  { controller, addressOf }: Pick<Parts, 'addressOf'> & { readonly controller: ControllerClient },
  alterations: readonly AlterQuotas[],
  options: { validateOnly: boolean },
): Promise<(ProtocolError | null)[]> {
  const problems = await Promise.all(alterations.map(({ entity }) => hostProblem(entity, addressOf)))
  const good = alterations.filter((_, i) => problems[i] === null)
  const outcomes = (await controller.alterQuotas(good, options)).values()
  return problems.map((problem) => problem ?? outcomes.next().value ?? null)
}

async function hostProblem(
  entity: AlterQuotas['entity'],
  addressOf: Parts['addressOf'],
): Promise<ProtocolError | null> {
  const [{ type, name } = { type: '', name: null }, ...others] = entity
  if (others.length > 0 || type !== 'ip' || name === null || name === '' || isAddress(name)) return null
  const isKnown = await addressOf(name).then(
    () => true,
    () => false,
  )
  return isKnown ? null : invalidRequest(`${name} is not a valid IP or resolvable host.`)
}

/**
 * Maps non-finite numbers to 0 or to the largest finite numbers, which the controller rejects. This is needed because
 * the command may be forwarded to the controller as JSON, which serializes non-finite numbers as null, and a null value
 * removes a quota.
 */
function finite(value: number): number {
  if (Number.isNaN(value)) return 0
  return Math.max(-Number.MAX_VALUE, Math.min(value, Number.MAX_VALUE))
}
