/** A secured cluster of two brokers with a schema registry, for the tasks that move partitions and change schemas. */
import { createTopics } from '@ottla/client/admin'
import { ServedCluster } from '@ottla/server/testing/served-cluster.ts'
import { PASSWORD, SECURED_SETTINGS, SecuredConsole } from './secured-console.ts'

export const OPERATED_SETTINGS = {
  ...SECURED_SETTINGS,
  // A follower gets one batch with each fetch, so a low throttle holds the move of a small partition for many minutes.
  'replica.fetch.max.bytes': '1024',
}

export interface OperatedCluster {
  readonly console: SecuredConsole
  /** The origins of two consoles that share nothing but the cluster. */
  readonly origins: readonly [string, string]
}

/**
 * The origins are those of the brokers, whose consoles use the built-in registry. The standalone console uses it as an
 * external one.
 */
export async function startOttla(
  stack: AsyncDisposableStack,
  more: Readonly<Record<string, string>> = {},
): Promise<OperatedCluster> {
  const listeners = 'PLAINTEXT://127.0.0.1:0,LOGIN://127.0.0.1:0'
  const settings = { ...OPERATED_SETTINGS, listeners, ...more }
  const { brokers } = stack.use(await ServedCluster.start({ brokers: 2, storage: 'memory', settings }))
  const addressOf = (broker: number, listener: number): string =>
    `127.0.0.1:${brokers[broker]!.listeners[listener]!.bindPort}`
  const [plaintext, login] = [addressOf(0, 0), addressOf(0, 1)]
  const external = {
    'console.schema.registry.url': `http://${login}/registry`,
    'console.shared.changes': 'schemas',
    'console.schema.registry.user.info': `admin:${PASSWORD}`,
  }
  const console = stack.use(await SecuredConsole.start({ kind: 'ottla', plaintext, login, settings: external }))
  await createSchemasTopic(console)
  return { console, origins: [`http://${login}`, `http://${addressOf(1, 1)}`] }
}

/** The registry would put a replica on each broker, so that neither could be drained. */
export async function createSchemasTopic({ client }: SecuredConsole): Promise<void> {
  await createTopics(client, [{ name: '_schemas', assignments: [[1]], configs: { 'cleanup.policy': 'compact' } }])
}
