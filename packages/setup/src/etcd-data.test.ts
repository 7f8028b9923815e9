import assert from 'node:assert/strict'
import { test } from 'node:test'
import { etcdDataOf, hasEtcdData } from './etcd-data.ts'
import { FakeSite } from './testing/fake-hosts.ts'

test('the data is where systemd tells etcd to keep it', () => {
  const host = new FakeSite().host('kafka1')
  assert.equal(etcdDataOf(host), '/var/lib/etcd/ottla')
  for (const lines of [
    'ETCD_DATA_DIR=/mnt/a b',
    ' ETCD_DATA_DIR = "/mnt/a b" ',
    "A=1\nETCD_DATA_DIR='/mnt/a b'\n#ETCD_DATA_DIR=/old",
    'ETCD_DATA_DIR=/old\nETCD_DATA_DIR=/older\nETCD_DATA_DIR=/mnt/a b\n',
  ]) {
    host.files.set('/etc/default/etcd', lines)
    assert.equal(etcdDataOf(host), '/mnt/a b')
  }
  host.files.set('/etc/default/etcd', '## etcd\n')
  assert.equal(etcdDataOf(host), '/var/lib/etcd/ottla')
})

test('only a write-ahead log counts as data', () => {
  const host = new FakeSite().host('kafka1')
  host.files.set('/var/lib/etcd/ottla/member/wal/0.tmp', '').set('/var/lib/etcd/ottla/member/snap/db', '')
  assert.equal(hasEtcdData(host), false)
  host.files.set('/var/lib/etcd/ottla/member/wal/0.wal', '')
  assert.equal(hasEtcdData(host), true)
})
