/** The TLS settings of a broker, which are the same for Ottla and Kafka. The listener is named SSL. */
import { readFileSync } from 'node:fs'
import { CertificateAuthority } from '../../../../tests/support/certificates.ts'
import type { Workbench } from '../workbench.ts'
import type { Settings } from './system.ts'

export async function tlsSettings(bench: Workbench): Promise<Settings> {
  return {
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.location': (await storesOf(bench)).keystore,
    'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL',
  }
}

/** The additional settings with which brokers connect to each other through that listener. */
export async function interBrokerTlsSettings(bench: Workbench): Promise<Settings> {
  return {
    'inter.broker.listener.name': 'SSL',
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': (await storesOf(bench)).truststore,
  }
}

async function storesOf(bench: Workbench): Promise<{ keystore: string; truststore: string }> {
  return await bench.once('tls', async () => {
    using ca = await CertificateAuthority.make()
    const { cert, key } = await ca.certify('broker')
    return {
      keystore: bench.write(Buffer.concat([readFileSync(key), readFileSync(cert)])),
      truststore: bench.write(readFileSync(ca.cert)),
    }
  })
}
