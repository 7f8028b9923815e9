/**
 * Implements `ottla kafka-script NAME ARGUMENT…`, which the container image links under the names of Kafka's scripts.
 */
import { UsageError } from '../arguments/arguments.ts'
import type { CommandContext } from '../context.ts'
import { EXIT_FAILED, EXIT_INTERRUPTED, EXIT_OK } from '../exit-codes.ts'
import { exceptionText } from './java-text.ts'
import type { Script } from './script.ts'

const SCRIPTS: Readonly<Record<string, () => Promise<Script>>> = {
  'kafka-topics': async () => (await import('./topics.ts')).topics,
  'kafka-broker-api-versions': async () => (await import('./api-versions.ts')).apiVersions,
  'kafka-console-producer': async () => (await import('./console-producer.ts')).consoleProducer,
  'kafka-console-consumer': async () => (await import('./console-consumer.ts')).consoleConsumer,
  'kafka-configs': async () => (await import('./configs.ts')).configs,
  'kafka-consumer-groups': async () => (await import('./consumer-groups.ts')).consumerGroups,
  'kafka-cluster': async () => (await import('./cluster.ts')).cluster,
  'kafka-metadata-quorum': async () => (await import('./cluster.ts')).metadataQuorum,
  'kafka-storage': async () => (await import('./cluster.ts')).storage,
  cub: async () => (await import('./cluster.ts')).cub,
}

const COUNTERPARTS: Readonly<Record<string, string>> = {
  'kafka-acls': 'ottla acl',
  'kafka-get-offsets': 'ottla topic offsets',
  'kafka-server-start': '/etc/kafka/docker/run, which reads the file that OTTLA_CONFIG names',
}

/** Resolves with the exit code, which is 1 for every failure, as in Kafka. */
export async function runKafkaScript(
  [file = '', ...args]: readonly string[],
  context: CommandContext,
): Promise<number> {
  const name = file.replace(/\.sh$/, '')
  try {
    if (!Object.hasOwn(SCRIPTS, name))
      throw new UsageError(`Ottla has no version of this script. Use ${COUNTERPARTS[name] ?? 'ottla'}`)
    return (await (await SCRIPTS[name]!())(context, args)) ?? EXIT_OK
  } catch (error) {
    if (context.streams.outputClosed.aborted) return EXIT_OK
    if (context.signal.aborted) return EXIT_INTERRUPTED
    context.streams.writeError(`${file}: ${exceptionText(error)}\n`)
    return EXIT_FAILED
  }
}
