/**
 * Decodes the metrics that clients push: MetricsData of the OpenTelemetry protocol, version 1, in Protobuf. Only the
 * types that Kafka clients send are decoded: gauges and sums. This module is loaded on the first push, because the
 * Protobuf library is large.
 *
 * The message is decoded incrementally, so that the broker can serve other clients in between: any client may push, and
 * a megabyte may contain half a million empty objects.
 */
import protobuf from 'protobufjs/light.js'

export interface Point {
  readonly name: string
  readonly kind: 'gauge' | 'counter'
  /** Whether the value is the delta since the last push. */
  readonly isDelta: boolean
  /**
   * The client's resource attributes, followed by the data point's attributes. All points share the same resource
   * attribute objects.
   */
  readonly attributes: readonly (readonly [name: string, value: string])[]
  readonly value: number
}

/** The maximum number of attributes of a point, including its resource attributes. Further attributes are dropped. */
const ATTRIBUTES_MAX = 16
const DELTA = 1

/** Protobuf wire types. */
const [VARINT, FIXED64, LENGTH] = [0, 1, 2]

/** The field tags (number and wire type) from opentelemetry/proto/metrics/v1/metrics.proto and common.proto. */
const FIELD = {
  data: { resourceMetrics: tag(1, LENGTH) },
  resourceMetrics: { resource: tag(1, LENGTH), scopeMetrics: tag(2, LENGTH) },
  resource: { attributes: tag(1, LENGTH) },
  scopeMetrics: { metrics: tag(2, LENGTH) },
  metric: { name: tag(1, LENGTH), gauge: tag(5, LENGTH), sum: tag(7, LENGTH) },
  /** Also used for gauges, which have only the `dataPoints` field. */
  sum: { dataPoints: tag(1, LENGTH), aggregationTemporality: tag(2, VARINT), isMonotonic: tag(3, VARINT) },
  dataPoint: { asDouble: tag(4, FIXED64), asInt: tag(6, FIXED64), attributes: tag(7, LENGTH) },
  keyValue: { key: tag(1, LENGTH), value: tag(2, LENGTH) },
  anyValue: { string: tag(1, LENGTH), bool: tag(2, VARINT), int: tag(3, VARINT), double: tag(4, FIXED64) },
} as const

type Attribute = Point['attributes'][number]

export class OtlpReader {
  /**
   * Yields each data point. Also yields null while it searches for the next point, so that the caller can pause. Throws
   * an Error, possibly mid-iteration, if the bytes are malformed.
   */
  *read(bytes: Buffer): Generator<Point | null> {
    for (const resourceMetrics of messagesIn(bytes, FIELD.data.resourceMetrics)) {
      yield null
      const shared: Attribute[] = []
      for (const resource of messagesIn(resourceMetrics, FIELD.resourceMetrics.resource)) {
        addAttributes(shared, resource, FIELD.resource.attributes)
      }
      for (const scopeMetrics of messagesIn(resourceMetrics, FIELD.resourceMetrics.scopeMetrics)) {
        yield null
        for (const metric of messagesIn(scopeMetrics, FIELD.scopeMetrics.metrics)) {
          yield null
          yield* pointsOf(metric, shared)
        }
      }
    }
  }
}

function* pointsOf(metric: Uint8Array, shared: readonly Attribute[]): Generator<Point> {
  let name = ''
  let values: Uint8Array | null = null
  let isSum = false
  for (const [field, reader] of fieldsOf(metric)) {
    if (field === FIELD.metric.name) name = reader.string()
    if (field !== FIELD.metric.gauge && field !== FIELD.metric.sum) continue
    values = reader.bytes()
    isSum = field === FIELD.metric.sum
  }
  if (values === null) return
  const { isMonotonic, isDelta } = isSum ? formOf(values) : { isMonotonic: false, isDelta: false }
  const kind = isMonotonic ? 'counter' : 'gauge'
  for (const dataPoint of messagesIn(values, FIELD.sum.dataPoints)) {
    const attributes = [...shared]
    addAttributes(attributes, dataPoint, FIELD.dataPoint.attributes)
    yield { name, kind, isDelta, attributes, value: numberIn(dataPoint) }
  }
}

function formOf(sum: Uint8Array): { readonly isMonotonic: boolean; readonly isDelta: boolean } {
  const form = { isMonotonic: false, isDelta: false }
  for (const [field, reader] of fieldsOf(sum)) {
    if (field === FIELD.sum.isMonotonic) form.isMonotonic = reader.bool()
    if (field === FIELD.sum.aggregationTemporality) form.isDelta = reader.int32() === DELTA
  }
  return form
}

function numberIn(dataPoint: Uint8Array): number {
  let value = 0
  for (const [field, reader] of fieldsOf(dataPoint)) {
    if (field === FIELD.dataPoint.asDouble) value = reader.double()
    if (field === FIELD.dataPoint.asInt) value = Number(reader.sfixed64())
  }
  return value
}

function addAttributes(attributes: Attribute[], message: Uint8Array, wanted: number): void {
  for (const keyValue of messagesIn(message, wanted)) {
    if (attributes.length === ATTRIBUTES_MAX) return
    attributes.push(attributeOf(keyValue))
  }
}

function attributeOf(keyValue: Uint8Array): Attribute {
  let [key, text] = ['', '']
  for (const [field, reader] of fieldsOf(keyValue)) {
    if (field === FIELD.keyValue.key) key = reader.string()
    if (field === FIELD.keyValue.value) text = textOf(reader.bytes())
  }
  return [key, text]
}

function textOf(anyValue: Uint8Array): string {
  let text = ''
  for (const [field, reader] of fieldsOf(anyValue)) {
    if (field === FIELD.anyValue.string) text = reader.string()
    if (field === FIELD.anyValue.bool) text = String(reader.bool())
    if (field === FIELD.anyValue.int) text = String(reader.int64())
    if (field === FIELD.anyValue.double) text = String(reader.double())
  }
  return text
}

/** Yields each message in the given field. */
function* messagesIn(message: Uint8Array, wanted: number): Generator<Uint8Array> {
  for (const [field, reader] of fieldsOf(message)) if (field === wanted) yield reader.bytes()
}

/** Yields each field of the message. If the caller does not read a field's value, the value is skipped. */
function* fieldsOf(message: Uint8Array): Generator<readonly [field: number, reader: protobuf.Reader]> {
  const reader = protobuf.Reader.create(message)
  while (reader.pos < reader.len) {
    const field = reader.uint32()
    const start = reader.pos
    yield [field, reader]
    if (reader.pos === start) reader.skipType(field & 7)
  }
}

function tag(id: number, wireType: number): number {
  return (id << 3) | wireType
}
