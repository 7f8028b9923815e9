/** Three Apache Kafka brokers with an authorizer. Clients use TLS and SCRAM; inter-broker traffic is plaintext. */
import { ADMIN, MECHANISM } from '../../chaos/secured/cluster-files.ts'
import { KafkaCluster, type Settings } from '../../support/kafka-cluster.ts'

/**
 * `moreBootstrap` has TLS and SCRAM. On `bootstrap`, every client is a superuser. `more` is called for each startup of
 * a broker.
 */
export function startSecuredKafka(keyStore: string, more?: (dataDirectory: string) => Settings): Promise<KafkaCluster> {
  const settings = (id: number, data: string): Settings => ({ ...securedSettings(id, keyStore), ...more?.(data) })
  return KafkaCluster.start({ brokers: 3, moreListener: 'SECURED', settings })
}

/** Ottla accepts these settings too. */
export function securedSettings(id: number, keyStore: string): Settings {
  const scram = 'org.apache.kafka.common.security.scram.ScramLoginModule required;'
  return {
    'node.id': String(id),
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURED:SASL_SSL',
    'sasl.enabled.mechanisms': MECHANISM,
    [`listener.name.secured.${MECHANISM.toLowerCase()}.sasl.jaas.config`]: scram,
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.location': keyStore,
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'super.users': `User:ANONYMOUS;User:${ADMIN.username}`,
    'auto.create.topics.enable': 'false',
    'group.initial.rebalance.delay.ms': '0',
    'log.cleaner.dedupe.buffer.size': '2097152',
    'offsets.topic.num.partitions': '3',
    'offsets.topic.replication.factor': '3',
    'transaction.state.log.num.partitions': '3',
    'transaction.state.log.replication.factor': '3',
    'broker.session.timeout.ms': '30000',
  }
}
