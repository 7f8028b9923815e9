/**
 * The admin operations on settings. They send the requests themselves, because the client has neither synonyms nor
 * AlterConfigs.
 */
import type { Client } from '@ottla/client'
import { adminRequest } from '@ottla/client/admin'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { AlterConfigs } from '@ottla/protocol/apis/33-alter-configs.ts'
import type * as Api from '../../../types/index.js'
import { ConfigResourceTypes, ConfigSource } from '../constants.ts'
import { checkArray, checkName } from '../error-mapping.ts'
import { checkChoice, checkEntries, checkOutcomes } from './outcomes.ts'
import type { ArgumentOf } from './topics.ts'

export async function describeConfigs(client: Client, { resources, includeSynonyms }: ArgumentOf<'describeConfigs'>) {
  const requests = byBroker(resources, ({ configNames }) => checkArray(configNames ?? [], 'configNames'))
  const responses = requests.map(async ({ some, node }) => {
    const rows = some.map(({ type, name, configNames }) => {
      return { resourceType: type, resourceName: name, configurationKeys: configNames?.length ? configNames : null }
    })
    return (
      await adminRequest(
        client,
        {
          api: DescribeConfigs,
          request: { resources: rows, includeSynonyms: Boolean(includeSynonyms) },
          reads: true,
          ...node,
        },
        {},
      )
    ).results
  })
  const results = (await Promise.all(responses)).flat()
  checkOutcomes(results)
  const described = results.map(({ configs, ...resource }) => ({
    ...resource,
    configEntries: configs.map(({ name, value, readOnly, configSource, isSensitive, synonyms }) => ({
      configName: name,
      configValue: value,
      readOnly,
      isDefault: configSource === ConfigSource.DEFAULT_CONFIG,
      configSource,
      isSensitive,
      configSynonyms: synonyms.map((one) => ({
        configName: one.name,
        configValue: one.value,
        configSource: one.source,
      })),
    })),
  }))
  return { resources: described } as Api.DescribeConfigResponse
}

export async function alterConfigs(client: Client, { resources, validateOnly }: ArgumentOf<'alterConfigs'>) {
  const responses = byBroker(resources, ({ configEntries }) => checkEntries(configEntries)).map(
    async ({ some, node }) => {
      const rows = some.map(({ type, name, configEntries }) => ({
        resourceType: type,
        resourceName: name,
        configs: configEntries,
      }))
      return (
        await adminRequest(
          client,
          {
            api: AlterConfigs,
            request: { resources: rows, validateOnly: Boolean(validateOnly) },
            reads: false,
            ...node,
          },
          {},
        )
      ).responses
    },
  )
  const results = (await Promise.all(responses)).flat()
  checkOutcomes(results)
  return { resources: results }
}

/** Checks the resources, and groups them into requests. The settings of a broker are requested from that broker. */
function byBroker<Resource extends { type: number; name: string }>(
  resources: readonly Resource[],
  checkRest: (resource: Resource) => void,
) {
  checkArray(resources, 'resources', { lengthMin: 1 })
  for (const resource of resources) {
    checkChoice(resource.type, { name: 'resource type', choices: ConfigResourceTypes })
    checkName(resource.name, 'resource name')
    checkRest(resource)
  }
  const { BROKER, BROKER_LOGGER } = ConfigResourceTypes
  const groups = Map.groupBy(resources, ({ type, name }) =>
    type === BROKER || type === BROKER_LOGGER ? Number(name) : null,
  )
  return Array.from(groups, ([nodeId, some]) => ({ some, node: nodeId === null ? {} : { nodeId } }))
}
