/** The TLS settings of a broker, which are the same for Ottla and Kafka. The listener is named SSL. */
import { readFileSync } from 'node:fs'
import { CertificateAuthority } from '../../../../tests/support/certificates.ts'
import type { Workbench } from '../workbench.ts'
import type { Settings } from './system.ts'

export async function tlsSettings(bench: Workbench): Promise<Settings> {
  return await bench.once('tls', async () => {
    using ca = await CertificateAuthority.make()
    const { cert, key } = await ca.certify('broker')
    return {
      'ssl.keystore.type': 'PEM',
      'ssl.keystore.location': bench.write(Buffer.concat([readFileSync(key), readFileSync(cert)])),
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL',
    }
  })
}
