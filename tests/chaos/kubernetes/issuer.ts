/** Stands in for cert-manager: turns each Certificate into a Secret with the same keys, by means of openssl. */
import { readFileSync, writeFileSync } from 'node:fs'
import { succeed } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import type { ControlPlane } from './control-plane.ts'
import type { Certificate, Files } from './objects.ts'

const API = '/apis/cert-manager.io/v1'
const EXTENDED_USAGES: Readonly<Record<string, string>> = { 'server auth': 'serverAuth', 'client auth': 'clientAuth' }

/** Issues the certificates that have no Secret yet, and whose issuer is ready. */
export async function issueCertificates(plane: ControlPlane): Promise<void> {
  for (const { metadata, spec } of await plane.list<Certificate>(`${API}/certificates`)) {
    const secrets = `/api/v1/namespaces/${metadata.namespace}/secrets`
    if ((await plane.call(`GET ${secrets}/${spec.secretName}`)) !== null) continue
    const issuer = await plane.call<{ spec: { ca?: { secretName: string } } }>(
      `GET ${API}/namespaces/${metadata.namespace}/issuers/${spec.issuerRef.name}`,
    )
    const signer = issuer?.spec.ca && (await plane.call<Files>(`GET ${secrets}/${issuer.spec.ca.secretName}`))
    if (issuer === null || signer === null) continue
    await plane.call(`POST ${secrets}`, { metadata: { name: spec.secretName }, stringData: await issue(spec, signer) })
  }
}

async function issue(spec: Certificate['spec'], signer: Files | undefined): Promise<Record<string, string>> {
  using directory = new TempDirectory('issuer')
  const [key, cert, caKey, ca] = ['key', 'cert', 'tls.key', 'tls.crt'].map((name) => directory.of(name)) as [
    string,
    string,
    string,
    string,
  ]
  for (const [name, value] of Object.entries(signer?.data ?? {})) writeFileSync(directory.of(name), value, 'base64')
  const names = [
    ...(spec.dnsNames ?? []).map((one) => `DNS:${one}`),
    ...(spec.ipAddresses ?? []).map((one) => `IP:${one}`),
  ]
  const usages = (spec.usages ?? []).flatMap((usage) => EXTENDED_USAGES[usage] ?? [])
  const extensions = spec.isCA
    ? []
    : ['basicConstraints=CA:FALSE', `subjectAltName=${names}`, `extendedKeyUsage=${usages}`]
  await succeed('openssl', [
    ...[
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-subj',
      `/CN=${spec.commonName}`,
      '-keyout',
      key,
      '-out',
      cert,
    ],
    ...(signer ? ['-CA', ca, '-CAkey', caKey] : []),
    ...extensions.flatMap((extension) => ['-addext', extension]),
  ])
  const read = (path: string) => readFileSync(path, 'utf8')
  const isCombined = spec.additionalOutputFormats?.some(({ type }) => type === 'CombinedPEM')
  return {
    'tls.key': read(key),
    'tls.crt': read(cert),
    'ca.crt': read(signer ? ca : cert),
    ...(isCombined && { 'tls-combined.pem': `${read(key)}\n${read(cert)}` }),
  }
}
