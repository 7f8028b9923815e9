/**
 * The load of load/steady.c: librdkafka produces to several partitions at a steady rate with acks=all, and consumes the
 * records.
 */
import type { Argv, GeneratorResult } from '../child.ts'
import { clientTlsSettings, type Endpoint } from '../systems/tls.ts'
import { RUN_MS_MAX, type Workbench } from '../workbench.ts'

export interface Steady extends Endpoint {
  /** They must be empty. */
  readonly topics: readonly string[]
  /** The number of partitions of each topic. */
  readonly partitions: number
  readonly perSecond: number
  readonly valueBytes: number
  /** The duration of the part that is counted. */
  readonly seconds: number
  /** The duration of the part before it. Default: 0. */
  readonly uncountedSeconds?: number
  /** Additional options of steady.c. */
  readonly options?: Argv
}

export async function produceSteadily(bench: Workbench, load: Steady): Promise<GeneratorResult> {
  const { bootstrap, topics, partitions, perSecond, valueBytes, seconds, uncountedSeconds = 0, options = [] } = load
  const argv = [
    ...['-b', bootstrap, ...topics.flatMap((topic) => ['-t', topic]), '-p', partitions],
    ...['-r', perSecond, '-s', valueBytes, '-w', uncountedSeconds, '-T', seconds],
    ...clientTlsSettings(load, 'librdkafka').flatMap((setting) => ['-X', setting]),
    ...options,
  ]
  return await bench.generate('steady', argv, { timeoutMs: RUN_MS_MAX + Math.ceil(seconds * 1000) })
}

/** Sends one record through each partition of a new topic. Until then, a follower may not have begun to fetch. */
export async function reachReplicas(
  bench: Workbench,
  { topic, ...target }: Endpoint & { topic: string; partitions: number },
): Promise<void> {
  await produceSteadily(bench, { ...target, topics: [topic], perSecond: 1, valueBytes: 100, seconds: 0 })
}
