/** Formats records as Kafka's DefaultMessageFormatter does. */
import type { ConsumerRecord, FetchedBatch } from '@ottla/client/consumer'
import { isLogAppendTime } from '@ottla/protocol/records'
import { UsageError } from '../arguments/arguments.ts'
import { CommandError } from '../exit-codes.ts'
import type { ByteSink } from '../output/byte-sink.ts'
import { parseChoice } from './options.ts'

export type MessageFormatter = (record: ConsumerRecord, to: { batch: FetchedBatch; sink: ByteSink }) => void

export const FORMATTER_PROPERTIES =
  /^(print\.(timestamp|partition|offset|headers|key|value|epoch|delivery)|(key|line|headers)\.separator|null\.literal|(key|value|headers)\.deserializer)$/

const PACKAGE = 'org.apache.kafka.common.serialization'
/** The size of each deserializer's integers. */
const INTEGER_BYTES = new Map([
  [`${PACKAGE}.ShortDeserializer`, 2],
  [`${PACKAGE}.IntegerDeserializer`, 4],
  [`${PACKAGE}.LongDeserializer`, 8],
])

export function messageFormatter(properties: ReadonlyMap<string, string>): MessageFormatter {
  const isOn = (name: string): boolean =>
    (properties.get(`print.${name}`) ?? `${name === 'value'}`).trim().toLowerCase() === 'true'
  const lacking = ['epoch', 'delivery'].find(isOn)
  if (lacking !== undefined)
    throw new UsageError(`Property print.${lacking} is not supported by Ottla's version of this script`)
  const ofKey = deserializerOf(properties, 'key.deserializer')
  const ofValue = deserializerOf(properties, 'value.deserializer')
  const ofHeader = deserializerOf(properties, 'headers.deserializer')
  const absent = properties.get('null.literal') ?? 'null'
  const fields: Record<string, (record: ConsumerRecord, batch: FetchedBatch) => (string | Buffer)[]> = {
    timestamp: ({ timestampMs }, { header }) => [
      `${isLogAppendTime(header.attributes) ? 'LogAppendTime' : 'CreateTime'}:${timestampMs}`,
    ],
    partition: ({ partition }) => [`Partition:${partition}`],
    offset: ({ offset }) => [`Offset:${offset}`],
    headers: ({ headers }) => {
      const separator = properties.get('headers.separator') ?? ','
      const parts = headers.flatMap(({ key, value }) => [separator, `${key}:`, ofHeader(value) ?? absent])
      return headers.length === 0 ? ['NO_HEADERS'] : parts.slice(1)
    },
    key: ({ key }) => [ofKey(key) ?? absent],
    value: ({ value }) => [ofValue(value) ?? absent],
  }
  const shown = Object.entries(fields).filter(([name]) => isOn(name))
  const betweenFields = properties.get('key.separator') ?? '\t'
  const end = properties.get('line.separator') ?? '\n'
  return (record, { batch, sink }) => {
    for (const [at, [, partsOf]] of shown.entries()) {
      for (const part of partsOf(record, batch)) {
        if (typeof part === 'string') sink.text(part)
        else sink.bytes(part)
      }
      sink.text(at === shown.length - 1 ? end : betweenFields)
    }
  }
}

function deserializerOf(
  properties: ReadonlyMap<string, string>,
  name: string,
): (bytes: Buffer | null) => string | Buffer | null {
  const ofText = `${PACKAGE}.StringDeserializer`
  const size = INTEGER_BYTES.get(parseChoice(name, properties.get(name) ?? ofText, [ofText, ...INTEGER_BYTES.keys()]))
  return (bytes) => {
    if (size === undefined || bytes === null) return bytes
    if (bytes.length !== size)
      throw new CommandError(`Cannot apply ${name}: expected ${size} bytes, but a record has ${bytes.length}`)
    return String(size === 8 ? bytes.readBigInt64BE() : bytes.readIntBE(0, size))
  }
}
