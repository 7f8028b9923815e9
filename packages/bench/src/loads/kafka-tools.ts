/**
 * The loads of Kafka's own kafka-producer-perf-test and kafka-consumer-perf-test. The duration is the one that the tool
 * reports.
 */
import { type Argv, CommandError } from '../child.ts'
import { valuesOf } from '../load/values.ts'
import { clientTlsSettings, type Endpoint } from '../systems/tls.ts'
import type { Workbench } from '../workbench.ts'

export interface ToolLoad extends Endpoint {
  readonly topic: string
  readonly records: number
  readonly valueBytes: number
  /** Additional options of the tool. */
  readonly options?: Argv
  /** Additional settings of the producer, as `name=value`. */
  readonly settings?: readonly string[]
}

interface Reported {
  readonly records: number
  readonly seconds: number
}

export async function producerTest(bench: Workbench, load: ToolLoad): Promise<{ bytes: number; seconds: number }> {
  // With --record-size, the tool would spend most of its time on random letters.
  const file = await bench.once(`values ${load.valueBytes}`, async () =>
    bench.write(valuesOf(load.valueBytes).join('\n')),
  )
  const settings = [...clientTlsSettings(load, 'java'), ...(load.settings ?? [])]
  const output = await bench.kafkaTool('producer', [
    ...argumentsOf(bench, load),
    // The option takes all settings at once, and ignores its earlier occurrences.
    ...(settings.length === 0 ? [] : ['--command-property', ...settings]),
    '--throughput',
    -1,
    '--payload-file',
    file,
  ])
  return workOf(parseProducerOutput(output), { ...load, records: bench.count(load.records), output })
}

export async function consumerTest(bench: Workbench, load: ToolLoad): Promise<{ bytes: number; seconds: number }> {
  const output = await bench.kafkaTool('consumer', [...argumentsOf(bench, load), '--group', bench.newName()])
  return workOf(parseConsumerOutput(output), { ...load, records: bench.count(load.records), output })
}

/**
 * Sends small keyed batches at a steady rate, while consumers read them (load/KafkaTools.java). It does not support
 * TLS.
 */
export async function produceKeyed(
  bench: Workbench,
  load: ToolLoad & { readonly partitions: number; readonly perSecond: number },
): Promise<{ bytes: number }> {
  const { bootstrap, topic, partitions, perSecond, valueBytes } = load
  const records = bench.count(load.records)
  await bench.kafkaTool('keyed', [bootstrap, topic, partitions, perSecond, records, valueBytes])
  return { bytes: records * valueBytes }
}

/** Parses the line with the percentiles, which describes the whole run; null if there is none. */
export function parseProducerOutput(output: string): Reported | null {
  const [, records, perSecond] = /^(\d+) records sent, ([\d.]+) records\/sec .* 99th/m.exec(output) ?? []
  return records === undefined ? null : { records: Number(records), seconds: Number(records) / Number(perSecond) }
}

/** The time to join the group is not counted. Returns null if the output has no result. */
export function parseConsumerOutput(output: string): Reported | null {
  const lines = output.split('\n').map((line) => line.split(', '))
  const headingsAt = lines.findIndex(([first]) => first === 'start.time')
  const field = (name: string): number => Number(lines[headingsAt + 1]?.[lines[headingsAt]?.indexOf(name) ?? -1])
  const reported = { records: field('data.consumed.in.nMsg'), seconds: field('fetch.time.ms') / 1000 }
  return reported.seconds > 0 ? reported : null
}

function argumentsOf(bench: Workbench, { bootstrap, topic, records, options = [] }: ToolLoad): Argv {
  return ['--bootstrap-server', bootstrap, '--topic', topic, '--num-records', bench.count(records), ...options]
}

/** A tool that fails to send or receive records only leaves them out of its count. */
function workOf(reported: Reported | null, { records, valueBytes, output }: ToolLoad & { output: string }) {
  if (reported === null || reported.records < records) throw new CommandError(`The tool missed records: ${output}`)
  return { bytes: reported.records * valueBytes, seconds: reported.seconds }
}
