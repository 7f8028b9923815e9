/** Extracts the client's attributes from a client telemetry request (71, 72). */
import type { TelemetryClient } from '../../telemetry/client-telemetry.ts'
import type { RequestContext } from '../request/handler.ts'

export function telemetryClient(context: RequestContext, instanceId: string): TelemetryClient {
  const { clientId, clientSoftwareName, clientSoftwareVersion, clientAddress, clientPort } = context
  return {
    attributes: {
      client_instance_id: instanceId,
      client_id: clientId,
      client_software_name: clientSoftwareName,
      client_software_version: clientSoftwareVersion,
      client_source_address: clientAddress,
      client_source_port: String(clientPort),
    },
    connectionId: context.connectionId,
    closed: context.closed,
  }
}
