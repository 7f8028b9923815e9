/** Downloads the clients that neither Debian nor npm installs. */
import { kafkaJars } from '../../support/apache-kafka.ts'
import { pythonProgram } from '../foreign/toolchains.ts'
import { type GroupClient, newerClients } from './clients.ts'

/**
 * Downloads Apache Kafka's Java client, and a librdkafka version that supports KIP-848. Throws if a prerequisite is
 * missing.
 */
export async function fetchNewerClients(): Promise<GroupClient[]> {
  const [python] = await pythonProgram('confluent.py', [])
  return newerClients({ python, jars: await kafkaJars() })
}
