/** Runs one broker of Kafka 2.8 with its ZooKeeper, on free ports. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { mavenJars, TOOL_JVM } from '../../support/apache-kafka.ts'
import { Child } from '../../support/child.ts'
import { reservePort } from '../../support/ports.ts'

export const ZOOKEEPER_KAFKA_VERSION = '2.8.2'

/** Resolves with the broker's address, possibly before it listens. The stack stops both processes. */
export async function startZooKeeperKafka(directory: string, stack: AsyncDisposableStack): Promise<string> {
  const classPath = join(await mavenJars(ZOOKEEPER_KAFKA_VERSION), '*')
  const start = (main: string, settings: Readonly<Record<string, string | number>>): void => {
    const file = join(directory, `${main}.properties`)
    writeFileSync(
      file,
      Object.entries(settings)
        .map(([name, value]) => `${name}=${value}\n`)
        .join(''),
    )
    stack.use(new Child(['java', ...TOOL_JVM, '-Dzookeeper.admin.enableServer=false', '-cp', classPath, main, file]))
  }
  const clientPort = await reservePort()
  const bootstrap = `127.0.0.1:${await reservePort()}`
  start('org.apache.zookeeper.server.ZooKeeperServerMain', {
    dataDir: join(directory, 'zookeeper'),
    clientPortAddress: '127.0.0.1',
    clientPort,
    tickTime: 5000,
  })
  start('kafka.Kafka', {
    'zookeeper.connect': `127.0.0.1:${clientPort}`,
    'zookeeper.connection.timeout.ms': 120_000,
    listeners: `PLAINTEXT://${bootstrap}`,
    'log.dirs': join(directory, 'kafka'),
    'log.cleaner.enable': 'false',
    'offsets.topic.replication.factor': 1,
    'offsets.topic.num.partitions': 1,
  })
  return bootstrap
}
