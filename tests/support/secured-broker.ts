/** Starts brokers with TLS and access control, and writes the files that their settings refer to. */
import { readFileSync } from 'node:fs'
import { BrokerProcess } from './broker-process.ts'
import type { CertificateAuthority, CertifiedKey } from './certificates.ts'
import type { TempDirectory } from './temp-directory.ts'

export interface SecuredBrokerOptions {
  /** The directory for the broker's data and all other files. */
  readonly directory: TempDirectory
  /** The CA that signs the broker's certificate. */
  readonly issuer: CertificateAuthority
  /** The first listener is also the inter-broker listener. Default: one listener on a free port. */
  readonly listeners?: readonly string[]
  /** Additional lines for the settings file. */
  readonly settings: readonly string[]
  readonly args?: readonly string[]
}

/** Resolves when the broker is ready. */
export async function startSecured(options: SecuredBrokerOptions): Promise<BrokerProcess> {
  const { directory, issuer, listeners = ['SASL_SSL://127.0.0.1:0'], settings, args = [] } = options
  const keyStore = writeKeyStore(directory, 'broker', await issuer.certify('broker'))
  const file = directory.write('server.properties', [
    `listeners=${listeners.join(',')}`,
    `inter.broker.listener.name=${listeners[0]!.split(':')[0]}`,
    ...storeSettings({ keyStore }),
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    ...settings,
  ])
  return await BrokerProcess.start({ dataDir: directory.of('data'), listen: null, args: [file, ...args] })
}

/** Writes a file with the key and its certificate. Returns its path. */
export function writeKeyStore(directory: TempDirectory, name: string, { cert, key }: CertifiedKey): string {
  return directory.write(
    `${name}.store`,
    [key, cert].map((path) => readFileSync(path, 'utf8')),
  )
}

/** The settings that refer to PEM files, for brokers and for clients. */
export function storeSettings(stores: { readonly keyStore?: string; readonly trustStore?: string }): string[] {
  return [
    ...(stores.keyStore === undefined ? [] : ['ssl.keystore.type=PEM', `ssl.keystore.location=${stores.keyStore}`]),
    ...(stores.trustStore === undefined
      ? []
      : ['ssl.truststore.type=PEM', `ssl.truststore.location=${stores.trustStore}`]),
  ]
}
