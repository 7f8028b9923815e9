/** Implements `ottla produce`, which sends each input line as a record. Within a partition, the order of the lines is preserved. */
import { aborted, deferred, errorMessageOf } from '@ottla/base'
import type { Timers } from '@ottla/base/time'
import type { Client } from '@ottla/client'
import { describeTopics } from '@ottla/client/admin'
import { Producer, type ProducerOptions, type ProducerRecord } from '@ottla/client/producer'
import { jsonLines, type LeftOut } from '@ottla/insight/record-json'
import { parseEscapes, UsageError } from '../arguments.ts'
import type { CommandContext } from '../context.ts'
import { CommandError } from '../exit-codes.ts'
import { type LineParser, parseHeaders, plainLines } from '../input-records.ts'
import { inputLines } from '../input-text.ts'
import { untilAborted } from '../interruption.ts'
import { LINE_BYTES_MAX } from '../lines.ts'
import { countOf, countText, Progress } from '../output.ts'
import type { EncodingOptions, RecordEncoder } from '../schemas/record-encoding.ts'
import { resolvePartitions } from '../topic-partitions.ts'

export interface ProduceOptions extends EncodingOptions {
  readonly file?: string
  readonly json?: boolean
  readonly encoding?: string
  readonly keySeparator?: string
  readonly nullMarker?: string
  readonly header?: readonly string[]
  readonly partition?: number
  readonly compression?: NonNullable<ProducerOptions['compression']>
  readonly acks?: 'all' | '1' | '0'
  readonly quiet?: boolean
}

/** How long an interrupted command waits for pending records to be acknowledged, in ms. */
const LAST_WAIT_MS_MAX = 10_000
const SPACE = 32

/** Produces the input lines. On an input error or an interrupt, the records that were already read are still sent. */
export async function produce(context: CommandContext, topic: string, options: ProduceOptions): Promise<void> {
  const { streams, signal } = context
  const leftOut = new LeftOutRecords()
  const parse = parserOf(options, leftOut)
  const encode = await encoderOf(context, topic, options)
  const { file = '-', encoding, json = false, quiet = false } = options
  const lines = inputLines(file === '-' ? streams.input() : streams.file(file), {
    encoding,
    isText: json || encode !== null,
  })
  await using client = await context.openClient(options.bootstrap)
  await checkTopic(context, client, { topic, partition: options.partition, quiet })
  await using producer = new Producer(client, producerOptions(options))
  // Show no progress line for interactive input, because it would mix with what the user types.
  const isTyped = file === '-' && streams.inputIsTerminal
  const progress = isTyped ? null : new Progress(streams, context.clock)
  if (isTyped && !quiet) streams.writeError('Each line that you type becomes a record. Press Ctrl+D to finish.\n')
  const delivery = new Tally()
  let bytes = 0
  let ended: unknown = null
  try {
    for await (const input of recordsOf(untilAborted(lines, signal), { parse, encode })) {
      delivery.add(producer.sendBatch(topic, input.records), input.records.length)
      if (delivery.error !== null) break
      bytes += input.bytes
      progress?.update(delivery.stored, bytes)
      // Wait for buffer space after sending and not before, because an interruption during the wait would lose the records that were
      // already read.
      await producer.writable({ signal })
    }
  } catch (error) {
    ended = error
  }
  await lastWait(Promise.all([producer.flush(), delivery.settled()]), { signal, timers: client.ports.timers })
  await producer.discard()
  progress?.clear()
  streams.writeError(leftOut.text({ isShort: quiet || !streams.errorIsTerminal }))
  const reason = delivery.error ?? ended ?? (signal.aborted ? signal.reason : null)
  if (reason !== null) throw reportIfInterrupted(context, delivery.failure(reason))
  const verb = options.acks === '0' ? 'sent to' : 'stored in'
  if (!quiet && streams.errorIsTerminal) streams.writeError(`${countOf(delivery.stored, 'record')} ${verb} ${topic}\n`)
}

/** Warns if the topic does not exist, because its name may be a typo. Throws NotFoundError if the topic lacks the requested partition. */
async function checkTopic(
  { signal, streams }: CommandContext,
  client: Client,
  { topic, partition, quiet }: { topic: string; partition: number | undefined; quiet: boolean },
): Promise<void> {
  const [known] = await describeTopics(client, [topic], { signal })
  if (known?.error?.error === 'UNKNOWN_TOPIC_OR_PARTITION' && !quiet)
    streams.writeError(
      `Topic "${topic}" does not exist. It will be created on the first write if topic auto-creation is enabled.\n`,
    )
  if (known?.error === null && partition !== undefined)
    await resolvePartitions(client, [{ topic, partitions: [partition] }], signal)
}

/** Yields the records of each chunk. On an invalid line it first yields the preceding records, then throws. */
async function* recordsOf(
  chunks: AsyncIterable<readonly Buffer[]>,
  { parse, encode }: { readonly parse: LineParser; readonly encode: RecordEncoder | null },
): AsyncGenerator<{ readonly records: readonly ProducerRecord[]; readonly bytes: number }> {
  let read = 0
  for await (const lines of chunks) {
    const records: ProducerRecord[] = []
    let bytes = 0
    let failure: unknown = null
    try {
      for (const line of lines) {
        read++
        const isSkipped = encode !== null && line.every((byte) => byte <= SPACE)
        const record = isSkipped ? null : parse(line, read)
        if (record !== null) records.push(encode === null ? record : await encode(record, read))
        bytes += line.length
      }
    } catch (error) {
      failure = error
    }
    yield { records, bytes }
    if (failure !== null) throw failure
  }
}

/** Waits for `done`, but at most LAST_WAIT_MS_MAX after an interruption. */
async function lastWait(
  done: Promise<unknown>,
  { signal, timers }: { readonly signal: AbortSignal; readonly timers: Timers },
): Promise<void> {
  await Promise.race([done, aborted(signal)])
  if (!signal.aborted) return
  const timedOut = deferred<void>()
  const timer = timers.after(LAST_WAIT_MS_MAX, timedOut.resolve)
  await Promise.race([done, timedOut.promise])
  timer.cancel()
}

/** Prints the error of an interrupted command, because `runCommand` does not. */
function reportIfInterrupted({ signal, streams }: CommandContext, error: unknown): unknown {
  if (signal.aborted && error instanceof CommandError) streams.writeError(`ottla: ${error.message}\n`)
  return error
}

/** Counts the results of all sends, and retains promises only for in-flight sends. */
class Tally {
  stored = 0
  error: unknown = null
  #sent = 0
  readonly #open = new Set<Promise<void>>()

  add(result: Promise<{ readonly recordCount: number }>, count: number): void {
    this.#sent += count
    const noted = result.then(
      ({ recordCount }) => {
        this.stored += recordCount
      },
      (error) => {
        this.error ??= error
      },
    )
    this.#open.add(noted)
    void noted.then(() => this.#open.delete(noted))
  }

  async settled(): Promise<void> {
    await Promise.all(this.#open)
  }

  /** Wraps the error with the number of records that were stored. Returns the error unchanged if no record was sent. */
  failure(cause: unknown): unknown {
    if (this.#sent === 0) return cause
    const reason = errorMessageOf(cause)
    const outcome =
      this.stored === 0
        ? 'No record was acknowledged'
        : `At least ${countText(this.stored)} of ${countText(this.#sent)} records were stored`
    return new CommandError(`${reason}\n${outcome}`, { cause })
  }
}

/** Counts the records that are skipped because their transaction was aborted, or was still open when they were read. */
class LeftOutRecords {
  readonly #counts = { aborted: 0, open: 0 }
  /** The first offset of an open transaction, by partition. */
  readonly #open = new Map<string, number>()

  readonly add = ({ transaction, position: [topic, partition, offset] }: LeftOut): void => {
    this.#counts[transaction]++
    if (transaction === 'aborted' || typeof offset !== 'number') return
    const partitionName = `${topic}:${partition}`
    this.#open.set(partitionName, Math.min(offset, this.#open.get(partitionName) ?? offset))
  }

  /**
   * Returns the summary. With `isShort`, it reports only the skipped records of open transactions, because those may still be
   * committed.
   */
  text({ isShort }: { readonly isShort: boolean }): string {
    const { aborted, open } = this.#counts
    const abortedText =
      aborted === 0 || isShort ? '' : `Skipped ${countOf(aborted, 'record')} of aborted transactions.\n`
    if (open === 0) return abortedText
    const offsets = Array.from(this.#open, ([partitionName, offset]) => `${partitionName} ${offset}`).join(', ')
    const later = offsets === '' ? '' : ` To copy them later, consume from these offsets: ${offsets}`
    return `${abortedText}Skipped ${countOf(open, 'record')} of open transactions.${later}\n`
  }
}

function parserOf(options: ProduceOptions, leftOut: LeftOutRecords): LineParser {
  const headers = parseHeaders(options.header ?? [])
  const partition = options.partition ?? null
  const schemas = { key: options.keySchema, value: options.schema }
  const hasSchema = (schemas.key ?? schemas.value) !== undefined
  const isJson = (part: 'key' | 'value'): boolean => schemas[part] !== undefined
  if (options.json === true)
    return jsonLines({ headers, partition, onLeftOut: leftOut.add, ...(hasSchema && { isJson }) })
  const bytesOf = (text: string | undefined): Buffer | null => (text === undefined ? null : parseEscapes(text))
  return plainLines({
    headers,
    partition,
    keySeparator: bytesOf(options.keySeparator),
    nullMarker: bytesOf(options.nullMarker),
  })
}

/** Returns the record encoder, or null if neither keys nor values have a schema. */
async function encoderOf(
  context: CommandContext,
  topic: string,
  options: ProduceOptions,
): Promise<RecordEncoder | null> {
  const { schema, keySchema, message, keyMessage } = options
  if (message !== undefined && schema === undefined) throw new UsageError('--message needs --schema')
  if (keyMessage !== undefined && keySchema === undefined) throw new UsageError('--key-message needs --key-schema')
  if ((schema ?? keySchema) === undefined) return null
  return await (await import('../schemas/record-encoding.ts')).recordEncoder(context, topic, options)
}

function producerOptions(options: ProduceOptions): ProducerOptions {
  const { compression = 'none', acks = 'all' } = options
  // Use the largest client-side limit, so that only the topic's size limit restricts the record size.
  const recordBytesMax = LINE_BYTES_MAX
  return { compression, recordBytesMax, acks: acks === 'all' ? 'all' : acks === '1' ? 1 : 0 }
}
