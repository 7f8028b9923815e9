import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type AccountOptions, azureAccount } from './azure-account.ts'

const NONE: AccountOptions = { account: null, endpoint: null }
const SHOP = 'https://shop.blob.core.windows.net'
const KEY = btoa('hidden')
const key = { kind: 'key', account: 'shop', key: Buffer.from('hidden') }
const sas = { kind: 'sas', query: 'sv=1&sig=a%3D' }
const identity = { kind: 'identity' }
const connection = (text: string) => ({ AZURE_STORAGE_CONNECTION_STRING: text })

for (const [what, options, environment, endpoint, credential] of [
  ['the option alone', { account: 'shop' }, {}, SHOP, identity],
  ['an endpoint alone', { endpoint: 'https://private' }, {}, 'https://private', identity],
  ['the variable for the account', {}, { AZURE_STORAGE_ACCOUNT: 'shop', AZURE_STORAGE_KEY: '' }, SHOP, identity],
  ['variables with a key', {}, { AZURE_STORAGE_ACCOUNT: 'shop', AZURE_STORAGE_KEY: `${KEY}\r\n` }, SHOP, key],
  ['the option and a SAS', { account: 'shop' }, { AZURE_STORAGE_SAS_TOKEN: `?${sas.query}` }, SHOP, sas],
  ['a connection string', {}, connection(`AccountName=shop;AccountKey=${KEY}`), SHOP, key],
  ['one with a BOM and spaces', {}, connection(`\ufeffaccountname = shop; AccountKey=${KEY};\r\n`), SHOP, key],
  [
    'one for another cloud',
    { account: 'shop' },
    connection(
      `DefaultEndpointsProtocol=https;AccountName=shop;AccountKey=${KEY};EndpointSuffix=core.usgovcloudapi.net`,
    ),
    'https://shop.blob.core.usgovcloudapi.net',
    key,
  ],
  [
    'one for an emulator',
    {},
    connection(`AccountName=shop;AccountKey=${KEY};BlobEndpoint=http://a:1/shop/`),
    'http://a:1/shop',
    key,
  ],
  ['one with a SAS', {}, connection(`BlobEndpoint=${SHOP}/;SharedAccessSignature=${sas.query}`), SHOP, sas],
  [
    'the key of another account',
    { account: 'shop' },
    connection(`AccountName=other;AccountKey=${KEY}`),
    SHOP,
    identity,
  ],
  [
    'the SAS of another account',
    { account: 'shop' },
    connection('BlobEndpoint=https://other.blob.core.windows.net;SharedAccessSignature=a'),
    SHOP,
    identity,
  ],
] as const) {
  test(`the account follows from ${what}`, () => {
    assert.deepEqual(azureAccount({ ...NONE, ...options }, environment), { endpoint, credential })
  })
}

test('UseDevelopmentStorage names Azurite’s account', () => {
  const { endpoint, credential } = azureAccount(NONE, connection('UseDevelopmentStorage=true'))
  assert.deepEqual([endpoint, credential.kind], ['http://127.0.0.1:10000/devstoreaccount1', 'key'])
})

for (const [environment, expected] of [
  [{}, /add the option "account"/],
  [{ AZURE_STORAGE_ACCOUNT: 'hidden/' }, /3 to 24 lowercase/],
  [connection('hidden'), /is not of the form NAME=VALUE/],
  [connection('AccountName=shop;AcountKey=hidden'), /neither AccountKey nor SharedAccessSignature/],
  [connection('AccountName=shop;AccountKey=hidden!'), /not in Base64/],
  [connection(`AccountKey=${KEY};BlobEndpoint=https://private`), /the storage account is unknown/],
  [connection('SharedAccessSignature=hidden;BlobEndpoint=hidden'), /not an http or https URL/],
] as const) {
  test(`${JSON.stringify(environment)} is rejected without revealing a value`, () => {
    assert.throws(() => azureAccount(NONE, environment), { name: 'ObjectEnvironmentError', message: expected })
    assert.throws(() => azureAccount(NONE, environment), { message: /^(?!.*hidden)/ })
  })
}

test('a key must be Base64 with the right padding, and an account’s name 3 to 24 letters and digits', () => {
  const open = (account: string, text = KEY) => azureAccount({ account, endpoint: null }, { AZURE_STORAGE_KEY: text })
  for (const bytes of ['a', 'ab', 'abc', '\xfb\xff\xfe\xfb\xff'])
    assert.deepEqual(open('shop', btoa(bytes)).credential, { ...key, key: Buffer.from(bytes, 'latin1') })
  for (const text of ['YQ', 'YQ=', 'Y==', 'Y=', 'YWI', 'YWI==', '!YWJj', 'YWJj!', 'YQ==YQ=='])
    assert.throws(() => open('shop', text), /not in Base64/, text)
  for (const name of ['abc', 'a'.repeat(24)]) assert.equal(open(name).endpoint, `https://${name}.blob.core.windows.net`)
  for (const name of ['ab', 'a'.repeat(25), 'Shop', 'shop.']) assert.throws(() => open(name), /3 to 24 lowercase/)
})

test('a connection string with only an endpoint belongs to the account in its host name', () => {
  const kindFor = (account: string, endpoint: string) =>
    azureAccount(
      { account, endpoint: null },
      connection(`AccountKey=;BlobEndpoint=${endpoint};SharedAccessSignature=a?b`),
    ).credential
  assert.deepEqual([kindFor('shop', SHOP), kindFor('other', SHOP)], [{ kind: 'sas', query: 'a?b' }, identity])
  assert.equal(kindFor('other', 'https://a.shop.blob.example').kind, 'sas')
})
