/** DescribeStrays (10050), an Ottla extension: lists the partition directories that no replica uses. */

import { resolve } from 'node:path'
import { errorCode } from '@ottla/protocol'
import { DescribeStrays } from '@ottla/protocol/apis/10050-describe-strays.ts'
import type { BrokerParts } from './request/broker-parts.ts'
import { type Handler, type ServedApi, serve } from './request/handler.ts'
import { mayOnCluster } from './request/permissions.ts'

export function describeStrays(parts: Pick<BrokerParts, 'partitions'>): ServedApi<typeof DescribeStrays> {
  const handle: Handler<typeof DescribeStrays> = async (context) => {
    if (!mayOnCluster(context, 'describe')) return { errorCode: errorCode('CLUSTER_AUTHORIZATION_FAILED'), strays: [] }
    const strays = (await parts.partitions.strays.describe()).map(({ directory, name, bytes, reason }) => {
      return { logDir: resolve(directory.path), name, sizeBytes: bytes, reason }
    })
    return { errorCode: 0, strays }
  }
  return serve(DescribeStrays, handle, (_, { code }) => ({ errorCode: code, strays: [] }))
}
