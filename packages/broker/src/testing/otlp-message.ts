/**
 * Client metrics as OpenTelemetry MetricsData, encoded with a different library than the one that the broker uses to
 * decode them.
 */
import protobuf from 'protobufjs/light.js'

/** Numbers and types of the fields in opentelemetry/proto/metrics/v1/metrics.proto and common.proto. */
const SCHEMA: Readonly<Record<string, Readonly<Record<string, readonly [id: number, type: string]>>>> = {
  MetricsData: { resourceMetrics: [1, '*ResourceMetrics'] },
  ResourceMetrics: { resource: [1, 'Resource'], scopeMetrics: [2, '*ScopeMetrics'] },
  Resource: { attributes: [1, '*KeyValue'] },
  ScopeMetrics: { metrics: [2, '*Metric'] },
  Metric: { name: [1, 'string'], description: [2, 'string'], gauge: [5, 'Gauge'], sum: [7, 'Sum'] },
  Gauge: { dataPoints: [1, '*NumberDataPoint'] },
  Sum: { dataPoints: [1, '*NumberDataPoint'], aggregationTemporality: [2, 'int32'], isMonotonic: [3, 'bool'] },
  NumberDataPoint: {
    startTimeUnixNano: [2, 'fixed64'],
    timeUnixNano: [3, 'fixed64'],
    asDouble: [4, 'double'],
    asInt: [6, 'sfixed64'],
    attributes: [7, '*KeyValue'],
  },
  KeyValue: { key: [1, 'string'], value: [2, 'AnyValue'] },
  AnyValue: { stringValue: [1, 'string'], boolValue: [2, 'bool'], intValue: [3, 'int64'], doubleValue: [4, 'double'] },
}

const TYPES = Object.fromEntries(Object.entries(SCHEMA).map(([name, fields]) => [name, { fields: described(fields) }]))
const MetricsData = protobuf.Root.fromJSON({ nested: TYPES }).lookupType('MetricsData')

export function otlpMessage(data: { readonly resourceMetrics: readonly object[] }): Buffer {
  return Buffer.from(MetricsData.encode(data).finish())
}

function described(fields: Readonly<Record<string, readonly [id: number, type: string]>>) {
  const all = Object.entries(fields).map(([name, [id, type]]) => [
    name,
    type.startsWith('*') ? { id, type: type.slice(1), rule: 'repeated' } : { id, type },
  ])
  return Object.fromEntries(all)
}
