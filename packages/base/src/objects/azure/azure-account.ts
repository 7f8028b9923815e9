/**
 * Determines the endpoint and the kind of credential of an Azure storage account, from `object.store` and the
 * environment.
 */
import { ObjectEnvironmentError } from '../object-store.ts'

export interface AzureAccount {
  /** The URL of the Blob service, without a final slash. */
  readonly endpoint: string
  readonly credential:
    | { readonly kind: 'key'; readonly account: string; readonly key: Buffer }
    | { readonly kind: 'sas'; readonly query: string }
    | { readonly kind: 'identity' }
}

export interface AccountOptions {
  readonly account: string | null
  readonly endpoint: string | null
}

type Environment = Readonly<Record<string, string | undefined>>

/** What the environment says about an account. */
interface Configured {
  readonly account?: string | undefined
  readonly endpoint?: string | undefined
  readonly key?: string | undefined
  readonly sas?: string | undefined
}

const CONNECTION_STRING = 'AZURE_STORAGE_CONNECTION_STRING'
const PUBLIC_SUFFIX = 'core.windows.net'
const ACCOUNT_NAME = /^[a-z0-9]{3,24}$/
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/

/** The account of every Azurite installation. Its key is published in Azure's documentation. */
const DEVELOPMENT: Configured = {
  account: 'devstoreaccount1',
  endpoint: 'http://127.0.0.1:10000/devstoreaccount1',
  key: 'Eby8vdM02xNOcqFlqUwJPLlmEtlCDXJ1OUzFT50uSRZ6IFsuFq2UVErCz4I6tq/K1SZFPTOtr/KBHBeksoGMGw==',
}

/** Throws ObjectEnvironmentError. */
export function azureAccount(options: AccountOptions, environment: Environment): AzureAccount {
  const found = configuredIn(environment)
  // The secrets and the endpoint of one account must not be used for another.
  const isOther = options.account !== null && found.account !== undefined && found.account !== options.account
  const { key, sas, ...configured }: Configured = isOther ? {} : found
  const account = options.account ?? configured.account
  const endpoint = options.endpoint ?? configured.endpoint ?? `https://${validName(account)}.blob.${PUBLIC_SUFFIX}`
  if (key !== undefined) {
    if (!BASE64.test(key)) throw new ObjectEnvironmentError('the key of the storage account is not in Base64')
    return { endpoint, credential: { kind: 'key', account: validName(account), key: Buffer.from(key, 'base64') } }
  }
  if (sas !== undefined) return { endpoint, credential: { kind: 'sas', query: sas.replace(/^\?/, '') } }
  return { endpoint, credential: { kind: 'identity' } }
}

function configuredIn(environment: Environment): Configured {
  const value = (name: string): string | undefined => environment[name]?.trim() || undefined
  const text = value(CONNECTION_STRING)
  if (text !== undefined) return parseConnectionString(text)
  return {
    account: value('AZURE_STORAGE_ACCOUNT'),
    key: value('AZURE_STORAGE_KEY'),
    sas: value('AZURE_STORAGE_SAS_TOKEN'),
  }
}

function parseConnectionString(text: string): Configured {
  const fields = new Map<string, string>()
  for (const field of text.split(';').filter((one) => one.trim() !== '')) {
    const [, name, value] = /^\s*(\w+)\s*=(.*)$/s.exec(field) ?? []
    if (name === undefined) throw new ObjectEnvironmentError(`${CONNECTION_STRING} is not of the form NAME=VALUE;…`)
    if (value!.trim() !== '') fields.set(name.toLowerCase(), value!.trim())
  }
  if (fields.get('usedevelopmentstorage')?.toLowerCase() === 'true') return DEVELOPMENT
  const [key, sas] = [fields.get('accountkey'), fields.get('sharedaccesssignature')]
  if (key === undefined && sas === undefined) {
    throw new ObjectEnvironmentError(`${CONNECTION_STRING} has neither AccountKey nor SharedAccessSignature`)
  }
  const [protocol = 'https', suffix = PUBLIC_SUFFIX] = [
    fields.get('defaultendpointsprotocol'),
    fields.get('endpointsuffix'),
  ]
  const url = URL.parse(
    fields.get('blobendpoint') ?? `${protocol}://${validName(fields.get('accountname'))}.blob.${suffix}`,
  )
  if (url === null || !/^https?:$/.test(url.protocol)) {
    throw new ObjectEnvironmentError(`the endpoint in ${CONNECTION_STRING} is not an http or https URL`)
  }
  // A connection string with a SAS usually has no AccountName.
  const account = fields.get('accountname') ?? /^([^.]+)\.blob\./.exec(url.hostname)?.[1]
  return { account, endpoint: url.origin + url.pathname.replace(/\/+$/, ''), key, sas }
}

function validName(account: string | undefined): string {
  if (account !== undefined && ACCOUNT_NAME.test(account)) return account
  throw new ObjectEnvironmentError(
    account === undefined
      ? `the storage account is unknown: add the option "account", or set AZURE_STORAGE_ACCOUNT, or AccountName in ${CONNECTION_STRING}`
      : 'the name of the storage account must have 3 to 24 lowercase letters and digits',
  )
}
