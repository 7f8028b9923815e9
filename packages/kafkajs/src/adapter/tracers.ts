/**
 * Passes producers and consumers through the files of kafkajs that tracers instrument. Tracers find these files by
 * their paths, so the build leaves them out of the bundle.
 */
import type * as Api from '../../types/index.js'
import exposeConsumer from '../consumer/index.js'
import exposeProducer from '../producer/index.js'
import type { Connection } from './connection.ts'

export { default as sendMethods } from '../producer/messageProducer.js'

export function traceableProducer(producer: Api.Producer, connection: Connection): Api.Producer {
  return exposeProducer({ producer, cluster: clusterOf(connection) })
}

export function traceableConsumer(consumer: Api.Consumer, connection: Connection): Api.Consumer {
  return exposeConsumer({ consumer, cluster: clusterOf(connection) })
}

/** The part of kafkajs's internal cluster object that tracers read. */
function clusterOf(connection: Connection) {
  return {
    brokerPool: {
      get metadata() {
        const clusterId = connection.current?.metadata.clusterId
        return clusterId == null ? null : { clusterId }
      },
    },
  }
}
