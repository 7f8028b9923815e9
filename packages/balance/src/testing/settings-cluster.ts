/** A scripted cluster of brokers 1 and 2 that only stores settings, for the models of the throttles. */
import { fakeCluster } from '@ottla/client/testing/fake-broker.ts'
import { errorCode } from '@ottla/protocol'
import { Metadata } from '@ottla/protocol/apis/03-metadata.ts'
import { DescribeConfigs } from '@ottla/protocol/apis/32-describe-configs.ts'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { DescribeCluster } from '@ottla/protocol/apis/60-describe-cluster.ts'
import { type Copy, LISTS } from '../throttle.ts'

const TOPIC_RESOURCE = 2
const SOURCES = { topic: 1, broker: 2 }

/** The entries of partition 11 begin and end like those of partition 1. */
export const COPIES = [
  { name: 't-1', topic: 't', partition: 1, from: [1], adding: [2] },
  { name: 't-11', topic: 't', partition: 11, from: [2, 3], adding: [1, 4] },
  { name: 'u-1', topic: 'u', partition: 1, from: [1], adding: [2] },
]

/** The keys of the settings are `RESOURCE NAME`. */
export async function settingsCluster(initial: ReadonlyMap<string, string>) {
  const { time, broker, open } = await fakeCluster({ isAlone: true })
  const settings = new Map(initial)
  /** The resource that rejects changes, and the broker that the cluster does not list. */
  const faults = { rejecting: null as string | null, absent: null as number | null }
  const itemsOf = (key: string): string[] => settings.get(key)?.split(',') ?? []
  const brokers = [1, 2].map((id) => ({ nodeId: id, brokerId: id, host: 'broker', port: 9092, rack: null }))
  const cluster = { errorCode: 0, controllerId: 1, clusterId: 'c', topics: [] }
  broker.on(Metadata, () => ({ ...cluster, brokers }))
  broker.on(DescribeCluster, () => ({ ...cluster, brokers: brokers.filter(({ nodeId }) => nodeId !== faults.absent) }))
  broker.on(DescribeConfigs, ({ resources }) => ({
    results: resources.map((one) => {
      const configSource = one.resourceType === TOPIC_RESOURCE ? SOURCES.topic : SOURCES.broker
      const configs = one.configurationKeys!.flatMap((name) => {
        const value = settings.get(`${one.resourceName} ${name}`)
        return value === undefined
          ? []
          : [{ name, value, configSource, readOnly: false, isSensitive: false, synonyms: [], documentation: null }]
      })
      return { ...one, errorCode: 0, errorMessage: null, configs }
    }),
  }))
  broker.on(IncrementalAlterConfigs, ({ resources }) => ({
    responses: resources.map((one) => {
      const isRejected = [faults.rejecting, `${faults.absent}`].includes(one.resourceName)
      for (const { name, configOperation, value } of isRejected ? [] : one.configs) {
        const key = `${one.resourceName} ${name}`
        const old = new Set(itemsOf(key))
        const named = new Set(value?.split(','))
        // The operations are SET, DELETE, APPEND and SUBTRACT.
        const items = [named, null, old.union(named), old.difference(named)][configOperation]
        if (items) settings.set(key, [...items].join())
        else settings.delete(key)
      }
      return { ...one, errorCode: errorCode(isRejected ? 'POLICY_VIOLATION' : 'NONE'), errorMessage: null }
    }),
  }))
  const client = await open()
  return {
    time,
    broker,
    brokers,
    client,
    settings,
    faults,
    isThrottled: ({ topic, partition, from, adding }: Copy): boolean =>
      [from, adding].every((ids, side) => {
        const items = itemsOf(`${topic} ${LISTS[side]}`)
        return items.includes('*') ? items.length === 1 : ids.every((id) => items.includes(`${partition}:${id}`))
      }),
    [Symbol.asyncDispose]: () => time.until(client[Symbol.asyncDispose]()),
  }
}
