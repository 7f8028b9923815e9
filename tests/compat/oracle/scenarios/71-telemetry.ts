/** GetTelemetrySubscriptions (71) and PushTelemetry (72): the metrics that clients push (KIP-714). */

import { type RequestInputOf, ZERO_UUID } from '@ottla/protocol'
import { IncrementalAlterConfigs } from '@ottla/protocol/apis/44-incremental-alter-configs.ts'
import { GetTelemetrySubscriptions } from '@ottla/protocol/apis/71-get-telemetry-subscriptions.ts'
import { PushTelemetry } from '@ottla/protocol/apis/72-push-telemetry.ts'
import { type At, call, type RequestStep, type Scenario, scenario } from '../scenario.ts'

const profile = 'telemetry'
const CLIENT_METRICS = 16
const [SET, DELETE] = [0, 1]
/** An id that Kafka has reserved. */
const RESERVED_ID = 'AAAAAAAAAAAAAAAAAAAAAQ'

const subscription = (operation: number): RequestStep => {
  const settings = { metrics: 'org.apache.kafka.producer.,org.apache.kafka.consumer.', 'interval.ms': '3600000' }
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value, configOperation: operation }))
  const resources = [{ resourceType: CLIENT_METRICS, resourceName: '@s', configs }]
  return call(IncrementalAlterConfigs, { resources, validateOnly: false })
}

const newClient = call(GetTelemetrySubscriptions, { clientInstanceId: ZERO_UUID })
const sameClient = call(GetTelemetrySubscriptions, ({ telemetry }) => ({
  clientInstanceId: telemetry().clientInstanceId,
}))

type Push = Partial<RequestInputOf<typeof PushTelemetry>>

function push(text: Push | ((at: At) => Push) = {}): RequestStep {
  return call(PushTelemetry, (at) => {
    const { clientInstanceId, subscriptionId } = at.telemetry()
    const plain = { clientInstanceId, subscriptionId, terminating: false, compressionType: 0, metrics: Buffer.alloc(0) }
    return { ...plain, ...(typeof text === 'function' ? text(at) : text) }
  })
}

export const TELEMETRY: readonly Scenario[] = [
  scenario(GetTelemetrySubscriptions, 'what clients are asked for', {
    covers: ['15.11', '15.12'],
    profile,
    steps: [newClient, subscription(SET), newClient, push(), subscription(DELETE), newClient],
  }),
  scenario(GetTelemetrySubscriptions, 'a client that asks too often', {
    covers: ['15.12'],
    profile,
    steps: [newClient, sameClient],
  }),
  scenario(PushTelemetry, 'pushes that are refused', {
    covers: ['15.13'],
    profile,
    steps: [
      ...[ZERO_UUID, RESERVED_ID].map((clientInstanceId) => push({ clientInstanceId })),
      ...[newClient, push(), push()],
      ...[newClient, push(({ telemetry }) => ({ subscriptionId: telemetry().subscriptionId + 1 })), push()],
      ...[newClient, push({ compressionType: 9 }), push()],
      ...[newClient, push({ metrics: Buffer.alloc(1_048_577) })],
      ...[newClient, push(), push({ terminating: true }), push({ terminating: true })],
    ],
  }),
]
