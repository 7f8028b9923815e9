import assert from 'node:assert/strict'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import type { TableError } from '../format/table-error.ts'
import { directoryOf, normalUri, warehouseOf } from './storage.ts'

test("the URI of an Azure warehouse names its endpoint's cloud, and equals the one that 0.5.0 wrote", () => {
  const uriOf = (endpoint: string): string => warehouseOf(`azblob://lake/a?account=shop&endpoint=${endpoint}`).uri
  const [china, emulated] = [uriOf('https://shop.blob.core.chinacloudapi.cn'), uriOf('http://127.0.0.1:10000/shop')]
  assert.deepEqual(
    [china, emulated],
    ['abfss://lake@shop.dfs.core.chinacloudapi.cn/a', 'abfss://lake@shop.dfs.core.windows.net/a'],
  )
  assert.equal(normalUri(china), emulated)
})

test('a warehouse is a URL with its options, a file URL or a path', () => {
  const folder = resolve('lake')
  const local = decodeURI(pathToFileURL(folder).href)
  for (const [text, uri, options] of [
    ['s3://lake/a//?region=x/y?z', 's3://lake/a', '?region=x/y?z'],
    ['gs://lake', 'gs://lake', ''],
    ['azblob://lake?account=shop', 'abfss://lake@shop.dfs.core.windows.net', '?account=shop'],
    ['lake/', local, ''],
    ['lake/s3://a', `${local}/s3:/a`, ''],
    [`${pathToFileURL(folder)}/a%20b`, `${local}/a b`, ''],
  ] as const)
    assert.deepEqual(warehouseOf(text), { uri, options })
})

test('a warehouse that readers could not open is refused', () => {
  assert.throws(() => warehouseOf('azblob://lake/a'), { failure: 'denied', message: /account=NAME/ })
  for (const path of ['a?b', 'a#b'])
    assert.throws(() => warehouseOf(path), { failure: 'unusable', message: /"\?" or "#"/ })
  assert.throws(
    () => warehouseOf('file:///a%2Fb'),
    (error: TableError) => error.failure === 'unusable' && error.cause instanceof TypeError,
  )
})

test('all spellings of a URI are equal, and only its start is respelled', () => {
  const rest = '/a/s3a:/gcs:/file:/wasb://c@d'
  for (const [normal, ...spellings] of [
    ['file://', 'file:', ''],
    ['s3://b', 's3a://b', 's3n://b'],
    ['gs://b', 'gcs://b'],
    ['abfss://box@shop.dfs.core.windows.net', 'abfs://box@shop.dfs.x', 'wasb://box@shop', 'wasbs://box@shop.blob.x'],
  ])
    for (const start of [normal, ...spellings]) assert.equal(normalUri(`${start}${rest}/`), normal + rest)
})

test('only a file URI has a directory, which starts with its drive if it has one', () => {
  assert.deepEqual(['file:/a/b', '/a/c:', 'file:///C:/a', 's3://a'].map(directoryOf), [
    '/a/b/',
    '/a/c:/',
    'C:/a/',
    null,
  ])
})
