/**
 * DescribeListener (10024), an Ottla extension: sent by a broker that validates a change of its listeners, and by
 * `ottla setup rotate`. It returns no private key.
 */

import { certificateBlocks } from '@ottla/base/tls'
import { DescribeListener } from '@ottla/protocol/apis/10024-describe-listener.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { requireOnCluster } from './request/permissions.ts'

const NOTHING = Buffer.alloc(0)

const certificatesIn = (pem: string) => Buffer.from(certificateBlocks(pem).join('\n'))

export function describeListener(
  parts: Pick<BrokerParts, 'config' | 'certificatesOf' | 'ownIdentity'>,
): ServedApi<typeof DescribeListener> {
  const handle: Handler<typeof DescribeListener> = (context, { name }) => {
    requireOnCluster(context, 'clusterAction')
    const certificates = parts.certificatesOf(name)
    const { user, storeChain, storeTrusted } = parts.ownIdentity()
    return {
      errorCode: 0,
      isInterBroker: name === parts.config().interBrokerListenerName,
      chain: Buffer.from(certificates?.chain ?? ''),
      trusted: Buffer.from(certificates?.trusted ?? ''),
      user,
      storeChain: certificatesIn(storeChain),
      storeTrusted: certificatesIn(storeTrusted),
    }
  }
  return serve(DescribeListener, handle, (_, { code }) => ({
    errorCode: code,
    isInterBroker: false,
    chain: NOTHING,
    trusted: NOTHING,
  }))
}
