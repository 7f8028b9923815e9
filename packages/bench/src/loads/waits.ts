/** Operations that an application waits for, in a loop: with librdkafka (load/waits.c) or Java (load/KafkaTools.java). */
import { numberOf, parseResult } from '../child.ts'
import { GeneratorSession } from '../generator-session.ts'
import type { Work, Workbench } from '../workbench.ts'

export const CLIENTS = ['Java', 'librdkafka'] as const
export type Client = (typeof CLIENTS)[number]

export interface Waits {
  readonly client: Client
  readonly bootstrap: string
  readonly topic: string
  readonly partitions: number
  readonly operation: 'send' | 'commit' | 'transaction'
  /** The records or offsets of one operation. */
  readonly count: number
  readonly valueBytes: number
  /** The number of concurrent loops, each with its own client. */
  readonly callers: number
}

export interface Callers extends AsyncDisposable {
  repeat(seconds: number): Promise<Work>
}

/** Resolves when each caller has completed one operation, so that it has its connections. */
export async function connectCallers(bench: Workbench, load: Waits): Promise<Callers> {
  const { bootstrap, topic, partitions, operation, count, valueBytes, callers } = load
  if (load.client === 'Java') {
    await bench.kafkaTool('call', [bootstrap, topic, partitions, operation, count, valueBytes, callers])
    return {
      repeat: async (seconds) => workOf(await bench.kafkaTool('repeat', [seconds])),
      [Symbol.asyncDispose]: async () => void (await bench.kafkaTool('disconnect', [])),
    }
  }
  const session = await GeneratorSession.start(await bench.program('waits'), [
    ...['-b', bootstrap, '-t', topic, '-p', partitions],
    ...['-o', operation, '-n', count, '-s', valueBytes, '-c', callers],
  ])
  return {
    repeat: async (seconds) => workOf(await session.request(`${seconds}`)),
    [Symbol.asyncDispose]: () => session[Symbol.asyncDispose](),
  }
}

function workOf(line: string): Work {
  const result = parseResult('waits', line)
  const more = { 'p50 ms': numberOf(result, 'waited.p50'), 'p99 ms': numberOf(result, 'waited.p99') }
  return { operations: numberOf(result, 'operations'), seconds: numberOf(result, 'seconds'), more }
}
