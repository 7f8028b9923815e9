/** Formats records as Kafka's DefaultMessageFormatter does. */
import type { ConsumerRecord, FetchedBatch } from '@ottla/client/consumer'
import { isLogAppendTime } from '@ottla/protocol/records'
import type { ByteSink } from '../byte-sink.ts'
import { checkProperties } from './connection.ts'
import { parseChoice } from './options.ts'

export type MessageFormatter = (record: ConsumerRecord, to: { batch: FetchedBatch; sink: ByteSink }) => void

const PROPERTIES =
  /^(print\.(timestamp|partition|offset|headers|key|value)|(key|line|headers)\.separator|null\.literal|(key|value|headers)\.deserializer)$/

export function messageFormatter(properties: ReadonlyMap<string, string>): MessageFormatter {
  checkProperties(properties.keys(), PROPERTIES)
  for (const [name, value] of properties)
    if (name.endsWith('.deserializer'))
      parseChoice(name, value, ['org.apache.kafka.common.serialization.StringDeserializer'])
  const absent = properties.get('null.literal') ?? 'null'
  const fields: Record<string, (record: ConsumerRecord, batch: FetchedBatch) => (string | Buffer)[]> = {
    timestamp: ({ timestampMs }, { header }) => [
      `${isLogAppendTime(header.attributes) ? 'LogAppendTime' : 'CreateTime'}:${timestampMs}`,
    ],
    partition: ({ partition }) => [`Partition:${partition}`],
    offset: ({ offset }) => [`Offset:${offset}`],
    headers: ({ headers }) => {
      const separator = properties.get('headers.separator') ?? ','
      const parts = headers.flatMap(({ key, value }) => [separator, `${key}:`, value ?? absent])
      return headers.length === 0 ? ['NO_HEADERS'] : parts.slice(1)
    },
    key: ({ key }) => [key ?? absent],
    value: ({ value }) => [value ?? absent],
  }
  const shown = Object.entries(fields).filter(
    ([name]) => (properties.get(`print.${name}`) ?? `${name === 'value'}`).trim().toLowerCase() === 'true',
  )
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
